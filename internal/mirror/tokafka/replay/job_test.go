package replay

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
		destination           Cluster
		isDirected, leavesOut bool
	}{
		{"mixed", SourceCluster, false, true}, {"mixed", SourceCluster, true, false}, {"output", SourceCluster, false, false},
		{"mixed", UnrelatedCluster, false, false},
	} {
		job := Job{IsDirected: c.isDirected, Cluster: c.destination}
		job.Entry.ID = c.id
		job.Follow(st)
		if leavesOut := len(job.Selection().Rewritten) > 0; leavesOut != c.leavesOut {
			t.Errorf("%+v: the replay leaves out %v", c, job.Selection().Rewritten)
		}
	}
}

// isComplete reports whether the vault would record a result as a complete replay by id at the source.
func isComplete(out Result) bool {
	record := new(Job).recordOf(Outcome{Result: out, Unsafe: out.InPlace})
	return record != nil && !record.Partial
}
