package partition

import (
	"testing"

	"tidemark/internal/batch"
	"tidemark/internal/broker/api"
	"tidemark/internal/core/types"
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
