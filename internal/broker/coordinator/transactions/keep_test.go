package transactions

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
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
