package arrivals

import (
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// Headers that `vault replay` adds to its records.
const (
	headerOriginTopic = "tidemark.origin.topic"
	headerRepeats     = "tidemark.repeats"
)

// replays remembers which producers are replays, so that only one batch of each is read.
type replays map[types.ProducerID]bool

// has reports whether a producer, whose last record in a log is at an offset, is a replay. An application
// that passes its input's headers on is none, because they name another topic.
func (r replays) has(id types.ProducerID, l *log.Log, topic string, last types.Offset) bool {
	if _, known := r[id]; !known {
		r[id] = slices.ContainsFunc(headersAt(l, id, last), func(h batch.RecordHeader) bool {
			return h.Key == headerOriginTopic && string(h.Value) == topic || h.Key == headerRepeats
		})
	}
	return r[id]
}

// headersAt returns those of the first record in a producer's batch, or nil if that is transactional or cannot be read.
func headersAt(l *log.Log, id types.ProducerID, offset types.Offset) []batch.RecordHeader {
	raw, err := logread.ReadIntact(l, nil, offset, offset+1, 1)
	it := batch.Iterate(raw)
	if err != nil || !it.Next() || it.Header.ProducerID != id || it.Header.IsTransactional() {
		return nil
	}
	records := batch.Records(it.Raw, nil)
	if !records.Next() {
		return nil
	}
	return records.Record.Headers()
}
