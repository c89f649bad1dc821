package partition

import (
	"errors"
	"testing"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
)

// Under KIP-890 a transaction's marker has the next transaction's epoch, and can arrive while
// that transaction's first batch is being verified.
func TestMarkerEndsOnlyItsOwnTransactionsGuard(t *testing.T) {
	for _, c := range []struct {
		epoch            int16
		bumped, admitted bool
	}{{5, true, true}, {6, true, false}, {5, false, false}} {
		p := newLeader(t)
		guard, _, err := p.Guard(t.Context(), 7, 5)
		if err == nil {
			_, err = p.Append(t.Context(), batch.NewMarker(batch.Commit, 7, c.epoch, 0, 1),
				api.AppendRequest{Acks: 1, LeaderEpoch: types.NoLeaderEpoch, Origin: api.OriginCoordinator, BumpedMarker: c.bumped})
		}
		if err != nil {
			t.Fatal(err)
		}
		raw := oneRecord(t, batch.BuilderOptions{Transactional: true, Producer: &batch.Producer{ID: 7, Epoch: 5}})
		if _, err := p.Append(t.Context(), raw, api.AppendRequest{Acks: 1, LeaderEpoch: types.NoLeaderEpoch, Guard: guard}); (err == nil) != c.admitted {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// After a failback and a promotion, this cluster's coordinator can still accept the producer of a kept transaction.
func TestNoBatchJoinsAKeptTransaction(t *testing.T) {
	for _, next := range []batch.Producer{{ID: 7, Epoch: 5, BaseSequence: 1}, {ID: 7, Epoch: 6}} {
		p := newLeader(t)
		write := func(producer batch.Producer) error {
			guard, _, err := p.Guard(t.Context(), producer.ID, producer.Epoch)
			if err != nil {
				t.Fatal(err)
			}
			raw := oneRecord(t, batch.BuilderOptions{Transactional: true, Producer: &producer})
			_, err = p.Append(t.Context(), raw, api.AppendRequest{Acks: 1, LeaderEpoch: types.NoLeaderEpoch, Guard: guard})
			return err
		}
		if err := write(batch.Producer{ID: 7, Epoch: 5}); err != nil {
			t.Fatal(err)
		}
		err := p.Do(t.Context(), func(*Owned) error {
			promoted := p.record.Clone()
			promoted.Promotions, promoted.KeptTransactions = []meta.PromotionRecord{{LogEnd: 1}}, map[types.ProducerID]string{7: "sink"}
			p.record = &promoted
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := write(next); api.CodeOf(err) != wire.ErrNotEnoughReplicas {
			t.Errorf("epoch %d, while it is open: %v", next.Epoch, err)
		}
		_, err = p.Append(t.Context(), batch.NewMarker(batch.Abort, 7, 5, 0, 1), api.AppendRequest{Acks: 1, LeaderEpoch: types.NoLeaderEpoch, Origin: api.OriginCoordinator})
		if err := errors.Join(err, write(next)); err != nil {
			t.Errorf("epoch %d, after its marker: %v", next.Epoch, err)
		}
	}
}
