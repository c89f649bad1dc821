package failover

import (
	"context"

	"tidemark/internal/batch"
	"tidemark/internal/core/types"
	"tidemark/internal/source"
)

// lateAbortsMax bounds the offsets of one partition that are read to recognize late aborts.
const lateAbortsMax = 1024

// hasOnlyLateAborts reports whether the old source has added nothing but abort markers since the
// promotion. It writes those when the transactions that a cut of its addresses left open time out.
func (w *Watcher) hasOnlyLateAborts(ctx context.Context, leader types.BrokerID, t *target) (bool, error) {
	next := t.made.LogEnd
	if w.link.Record().Route == nil || t.end <= next || t.end-next > lateAbortsMax {
		return false, nil
	}
	w.mu.Lock()
	if s := w.seen[t.id]; s != nil && s.promoted == t.made.PromotedEpoch {
		if next = max(next, s.abortsTo); s.end > t.made.LogEnd {
			next = types.NoOffset // records have been found before
		}
	}
	w.mu.Unlock()
	for next >= 0 && next < t.end {
		p, _, err := w.link.Client.FetchAt(ctx, leader, source.FetchPartition{TopicPartition: t.tp, TopicID: t.id.Topic, Offset: next,
			CurrentEpoch: types.NoLeaderEpoch, LastEpoch: types.NoLeaderEpoch, MaxBytes: lateAbortsMax * 128})
		if err != nil {
			return false, err
		}
		from := next
		for it := batch.Iterate(p.Records); it.Next() && it.Header.BaseOffset == next; next++ {
			if marker, err := batch.ParseMarker(it.Raw); err != nil || marker.Kind != batch.Abort {
				return false, nil
			}
		}
		if next == from {
			return false, nil
		}
	}
	t.abortsTo = next
	return next >= t.end, nil
}
