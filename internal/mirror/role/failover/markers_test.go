package failover

import (
	"context"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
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

// Everything in these tails is older than the promotion, which has completed the commit of producer 1.
func TestAnOlderMarkerOfACompletedCommitIsNoTail(t *testing.T) {
	completed, other := batch.NewMarker(batch.Commit, 1, 0, 0, 1), batch.NewMarker(batch.Commit, 2, 0, 0, 1)
	record := mirrortest.Batch(t, 0, batch.None, 0, 0, mirrortest.Record{})
	for name, c := range map[string]struct {
		tail [][]byte
		// ends are the source's high watermarks at each check.
		ends       []types.Offset
		unmirrored int64
	}{
		"at the first check":                {[][]byte{completed}, []types.Offset{11, 11}, 0},
		"behind a held high watermark":      {[][]byte{completed}, []types.Offset{10, 11, 11}, 0},
		"before the marker of another":      {[][]byte{completed, other}, []types.Offset{10, 11, 12}, 1},
		"before a record that appears late": {[][]byte{completed, record}, []types.Offset{11, 12}, 1},
		"after a record":                    {[][]byte{record, completed}, []types.Offset{12}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			env := mirrortest.NewEnv(t, host.Options{Node: mirrortest.NewNode(t, 1)})
			w := NewWatcher(mirrortest.NewLink(t, env, "m", tailSource{tail: c.tail}))
			noEvents := func() map[types.TopicPartition][]status.Event { return nil }
			for _, end := range c.ends {
				checked := &target{
					made: &meta.PromotionRecord{LogEnd: 10}, completed: meta.MarkerEpochs{1: 0},
					end: end, after: types.NoOffset, isDated: true,
				}
				written, err := w.judge(t.Context(), 1, checked, noEvents)
				if written || err != nil {
					t.Fatalf("at the end %d: written %t, %v", end, written, err)
				}
			}
			if old, _ := w.Seen(meta.PartitionID{}); old.Unmirrored != c.unmirrored {
				t.Errorf("%d offsets count as unmirrored, want %d", old.Unmirrored, c.unmirrored)
			}
		})
	}
}
