package partition

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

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

// The race detector fails this test if Guard reads what the shard writes later.
func TestGuardReturnsNothingIfItsRequestEndsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newLeader(t)
		inline := p.shard
		defer func() { p.shard = inline }()
		p.shard = newShard(inline.log)
		defer p.shard.close()
		const busy = time.Second // of virtual time
		go func() { _ = p.Do(t.Context(), func(*Owned) error { time.Sleep(busy); return nil }) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), busy/2)
		defer cancel()
		var request sync.WaitGroup
		request.Go(func() {
			if number, open, err := p.Guard(ctx, 7, 5); number != 0 || open || !errors.Is(err, ctx.Err()) {
				t.Errorf("guard %d, open %t: %v", number, open, err)
			}
		})
		time.Sleep(2 * busy)
		request.Wait()
	})
}
