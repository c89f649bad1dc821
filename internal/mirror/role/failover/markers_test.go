package failover

import (
	"context"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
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
	return &source.FetchedPartition{Records: raw}, &source.FetchAnswer{}, nil
}

func TestSkipMarkers(t *testing.T) {
	abort, commit := batch.NewMarker(batch.Abort, 1, 0, 0, 1), batch.NewMarker(batch.Commit, 1, 0, 0, 1)
	record := mirrortest.Batch(t, 0, batch.None, 0, 0, mirrortest.Record{})
	for i, c := range []struct {
		tail   [][]byte
		next   types.Offset
		aborts int64
	}{{[][]byte{abort, abort}, 12, 2}, {[][]byte{abort, commit}, 12, 1}, {[][]byte{abort, record}, 11, 1}, {[][]byte{record, abort}, 10, 0}} {
		link := mirrortest.NewLink(t, mirrortest.NewEnv(t, host.Options{Node: mirrortest.NewNode(t, 1)}), "m", tailSource{tail: c.tail})
		next, aborts, err := NewWatcher(link).skipMarkers(t.Context(), 1, &target{end: 12}, 10)
		if err != nil || next != c.next || aborts != c.aborts {
			t.Errorf("tail %d: offset %d, %d aborts, %v", i, next, aborts, err)
		}
	}
}
