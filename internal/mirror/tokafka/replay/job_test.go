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
	st := &status.ReturnStatus{Unrecovered: tail("mixed"), Rewritten: tail("output"), Withheld: tail("undecided")}
	for _, c := range []struct {
		id  string
		job Job
		// leavesOut is about the known output, and holds about the other transactions.
		leavesOut, holds bool
	}{
		{"mixed", Job{}, true, false},
		{"mixed", Job{IsDirected: true}, true, false},
		{"output", Job{}, true, true},
		{"undecided", Job{}, true, true},
		{"of no operation", Job{}, false, true},
		{"undecided", Job{WithOutput: true}, false, false},
		{"undecided", Job{Cluster: UnrelatedCluster}, false, false},
		{"undecided", Job{Request: Request{Topic: "copy"}}, false, false},
	} {
		c.job.Entry.ID = c.id
		c.job.Follow(st)
		if r := c.job.Selection(); len(r.Rewritten) > 0 != c.leavesOut || r.holdsTransactions != c.holds {
			t.Errorf("%s, %+v: the replay leaves out %v, and holds other transactions: %t", c.id, c.job, r.Rewritten,
				r.holdsTransactions)
		}
	}
}

// isComplete reports whether the vault would record a result as a complete replay by id at the source.
func isComplete(out Result) bool {
	record := new(Job).recordOf(Outcome{Result: out, Unsafe: out.InPlace})
	return record != nil && !record.Partial
}
