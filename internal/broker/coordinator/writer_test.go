package coordinator

import (
	"testing"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
)

// What the log refuses of a transaction's offsets: an epoch that is over ends the producer,
// a guard that is over has it ask again.
func TestWhatProducersAreToldOfARefusal(t *testing.T) {
	f := func(refused error, want errcode.Code) {
		t.Helper()
		if got := codeOfAppend(refused); got != want {
			t.Errorf("%v: told %v, want %v", refused, got, want)
		}
	}
	f(nil, errcode.None)
	f(wire.ErrInvalidProducerEpoch, wire.ErrInvalidProducerEpoch)
	f(wire.Errorf(wire.ErrInvalidTxnState, "ended"), errcode.CoordinatorLoadInProgress)
	f(wire.ErrNotLeaderOrFollower, errcode.NotCoordinator)
	f(wire.ErrRequestTimedOut, errcode.CoordinatorNotAvailable)
}

// Kafka's cleaner gives up on a partition in which a transactional batch has a negative sequence.
func TestTransactionalOffsetsHaveSequenceZero(t *testing.T) {
	n, ctx := newFakeNode(1), testContext(t)
	c := n.start(t)
	n.lead(t, c)
	for range 2 {
		r := c.CommitTxn(ctx, group.TxnCommit{Commit: commit("g", "", -1, 5), ProducerID: 9, ProducerEpoch: 1})
		if r.Code != errcode.None || r.Partitions[0] != errcode.None {
			t.Fatalf("%+v", r)
		}
	}
	batches := 0
	for it := batch.Iterate(n.parts[0].raw); it.Next(); batches++ {
		if h := it.Header; !h.IsTransactional() || h.BaseSequence != 0 {
			t.Errorf("batch %+v", h)
		}
	}
	if batches != 2 {
		t.Errorf("%d batches, want 2", batches)
	}
}
