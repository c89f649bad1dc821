package mirrorcmd

import (
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

func TestAReplayByIDLeavesOutWhatItsOperationsReplayWould(t *testing.T) {
	tail := func(id string) []status.SavedTail {
		return []status.SavedTail{{Entry: id, RewrittenProducers: []types.ProducerID{7}}}
	}
	st := &status.ReturnStatus{Unrecovered: tail("mixed"), Rewritten: tail("output")}
	for _, c := range []struct {
		id                    string
		destination           clusterRole
		isDirected, leavesOut bool
	}{
		{"mixed", sourceCluster, false, true}, {"mixed", sourceCluster, true, false}, {"output", sourceCluster, false, false},
		{"mixed", unrelatedCluster, false, false},
	} {
		cmd := vaultReplayCmd{isDirected: c.isDirected, destination: c.destination}
		cmd.followOperation(st, c.id)
		if leavesOut := len(cmd.rewritten) > 0; leavesOut != c.leavesOut {
			t.Errorf("%+v: the replay leaves out %v", c, cmd.rewritten)
		}
	}
}
