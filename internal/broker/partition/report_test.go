package partition

import (
	"testing"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

func TestGroupOffsetsAreNotOfferedUnreplicatedRecords(t *testing.T) {
	p := newLeader(t, 2)
	if _, err := p.Append(t.Context(), oneRecord(t, batch.BuilderOptions{}), api.AppendRequest{Acks: 1, LeaderEpoch: types.NoLeaderEpoch}); err != nil {
		t.Fatal(err)
	}
	if end, ok := p.agreedHighWatermark(); end != 0 || !ok || p.Log().View().LogEnd != 1 {
		t.Errorf("got %d, %v with log end %d; want 0 with 1", end, ok, p.Log().View().LogEnd)
	}
}
