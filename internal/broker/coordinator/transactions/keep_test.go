package transactions

import (
	"context"
	"errors"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/testkit/await"
)

func TestCoordinatorIsBehindUntilItSeesThePromotion(t *testing.T) {
	for name, c := range map[string]struct {
		mirror *meta.MirrorState
		open   types.TopicPartition
		behind bool
	}{
		"promoted":                      {open: part(0)},
		"unknown topic":                 {open: types.TopicPartition{Topic: "new"}, behind: true},
		"unknown partition":             {open: part(2), behind: true},
		"mirroring":                     {mirror: &meta.MirrorState{Name: "m", State: meta.MirrorMirroring, Copied: true}, open: part(0), behind: true},
		"a failback that can be undone": {mirror: &meta.MirrorState{Name: "m", State: meta.MirrorStarting}, open: part(0), behind: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := &town{}
			w.lead(2, 2)
			if c.mirror != nil {
				w.mirrors(c.mirror)
			}
			coordinator, _ := office(t, w)
			claim := transaction.Claim{Open: []types.TopicPartition{part(1), c.open}}
			if got := coordinator.isBehind(claim); got != c.behind {
				t.Errorf("isBehind is %t, want %t", got, c.behind)
			}
		})
	}
}

func TestAnUnexaminedAbortLeavesAKeptTransactionToItsLeader(t *testing.T) {
	for name, c := range map[string]struct {
		inherited, beganHere, open, ownPart bool
		markers                             int
	}{
		"still open":                {inherited: true, open: true},
		"a later transaction":       {inherited: true, markers: 1},
		"begun before a failback":   {beganHere: true, open: true},
		"begun after the promotion": {beganHere: true, markers: 1},
		"with a part of its own":    {beganHere: true, open: true, ownPart: true, markers: 1},
		"this coordinator's abort":  {open: true, markers: 1},
	} {
		t.Run(name, func(t *testing.T) {
			abort := markersFor(part(0))
			if c.ownPart {
				abort = markersFor(part(0), part(1))
			}
			abort.Commit, abort.Inherited, abort.BeganHere = false, c.inherited, c.beganHere
			w := &town{brought: map[types.TopicPartition][]types.BrokerID{}}
			w.change(func(rec *meta.PartitionRecord) {
				rec.Mirror = &meta.MirrorState{Name: "m", StartID: "s", State: meta.MirrorStopped}
				rec.Promotions = []meta.PromotionRecord{{Mirror: "m", StartID: "s", PromotedEpoch: 1}}
				rec.KeptTransactions = map[types.ProducerID]string{abort.ProducerID: abort.ID}
			})
			coordinator, told := office(t, w)
			asked := 0
			coordinator.o.Reexamine = func(context.Context, types.BrokerID, types.TopicPartition, types.ProducerID) (bool,
				error) {
				asked++
				if asked == 1 {
					return false, errors.New("the leader is not serving yet")
				}
				return c.open, nil
			}
			l := newLoop(coordinator, 0, 7)
			t.Cleanup(l.Stop)
			coordinator.send(l, abort)
			await.True(t, "the abort is complete", func() bool { return len(told()) == len(abort.Partitions) })
			if got := len(w.brought[part(0)]); got != c.markers {
				t.Errorf("%d markers were written, want %d", got, c.markers)
			}
		})
	}
}
