package partition

import (
	"errors"
	"testing"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// The shard commits a write within the lease, but the request's goroutine resumes after it.
func TestLeaseExpiresBetweenCommitAndResponse(t *testing.T) {
	for _, want := range []error{nil, errLapsed} {
		p := newLeader(t)
		// The shard updates p.view after it has released the waiting appends.
		p.env.ended = func(types.BrokerEpoch) bool { return want != nil && p.view.HighWatermark > 0 }
		_, err := p.Append(t.Context(), oneRecord(t, batch.BuilderOptions{}), api.AppendRequest{Acks: -1, LeaderEpoch: types.NoLeaderEpoch})
		if !errors.Is(err, want) || p.view.HighWatermark != 1 {
			t.Errorf("got %v with high watermark %d, want %v with 1", err, p.view.HighWatermark, want)
		}
	}
}
