package failover

import (
	"cmp"
	"context"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

// markerFetchBytes holds about a thousand markers.
const markerFetchBytes = 128 << 10

// skipMarkers returns the first offset of the old source's log, from an offset on, that is not a
// transaction marker, and counts the markers before it that change nothing: aborts, and commits that the promotion has
// written too. A source writes markers without any client when the transactions that a crash or a cut left open end.
func (w *Watcher) skipMarkers(ctx context.Context, leader types.BrokerID, t *target, next types.Offset) (_ types.Offset, aborts int64, err error) {
	topicID := t.id.Topic
	if rec, _ := w.link.Node.Image().Partition(t.id.Topic, t.id.Number); rec != nil && rec.Mirror != nil {
		topicID = cmp.Or(rec.Mirror.SourceTopicID, topicID) // they differ if an upgrade has given the topic its id
	}
	for more := true; more && next < t.end; {
		p, response, err := w.link.Client.FetchAt(ctx, leader, source.FetchPartition{
			TopicPartition: t.tp, TopicID: topicID, Offset: next,
			CurrentEpoch: types.NoLeaderEpoch, LastEpoch: types.NoLeaderEpoch, MaxBytes: markerFetchBytes,
		})
		if err != nil {
			return next, aborts, err
		}
		from := next
		for it := batch.Iterate(p.Records); more && next < t.end && it.Next(); {
			marker, err := batch.ParseMarker(it.Raw)
			if more = err == nil && it.Header.BaseOffset == next; more {
				next++
				if marker.Kind == batch.Abort || t.completed.Has(it.Header.ProducerID) {
					aborts++
				}
			}
		}
		code := p.Code
		if response.Release(); code != errcode.OffsetOutOfRange && code != errcode.TopicAuthorizationFailed { // what cannot be read counts as records
			if err := source.Rejection("Fetch", code, nil); err != nil {
				return next, aborts, err
			}
		}
		more = more && next > from
	}
	return next, aborts, nil
}
