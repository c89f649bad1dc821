package failover

import (
	"context"
	"testing"

	"tidemark/internal/batch"
	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/source"
	"tidemark/internal/testkit/mirrortest"
)

// tailSource returns one batch for each fetch, from offset 10 on.
type tailSource struct {
	host.Source
	tail [][]byte
}

func (s tailSource) FetchAt(_ context.Context, _ types.BrokerID, p source.FetchPartition) (*source.FetchedPartition, *source.FetchAnswer, error) {
	raw := s.tail[p.Offset-10]
	batch.Stamp(raw, p.Offset, 0)
	return &source.FetchedPartition{Records: raw}, nil, nil
}

func TestOnlyAbortMarkersRaiseNoAlarm(t *testing.T) {
	abort, commit := batch.NewMarker(batch.Abort, 1, 0, 0, 1), batch.NewMarker(batch.Commit, 1, 0, 0, 1)
	record := mirrortest.Batch(t, 0, batch.None, 0, 0, mirrortest.Record{})
	for i, tail := range [][][]byte{{abort, abort}, {abort, commit}, {abort, record}, {record, abort}} {
		link := mirrortest.NewLink(t, mirrortest.NewEnv(t, host.Options{Node: mirrortest.NewNode(t, 1)}), "m", tailSource{tail: tail})
		link.Record().Route = &meta.Route{}
		only, err := NewWatcher(link).hasOnlyLateAborts(t.Context(), 1, &target{made: &meta.PromotionRecord{LogEnd: 10}, end: 12})
		if err != nil || only != (i == 0) {
			t.Errorf("tail %d: %v, %v", i, only, err)
		}
	}
}
