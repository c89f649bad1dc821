package copier

import (
	"math"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// FetchedAt returns when the oldest of the fetches was sent that confirmed these log ends as the source's, or -1 if one
// has had none. undated has the ends for which TxnFacts has no such time, so that a consistent failover needs a sample.
func (set *Set) FetchedAt(ends map[meta.PartitionID]types.Offset) (at types.Millis, undated map[types.TopicPartition]types.Offset) {
	at, undated = core.Never, map[types.TopicPartition]types.Offset{}
	for id, end := range ends {
		c := set.Copier(id)
		if c == nil {
			return types.NoTimestamp, nil
		}
		c.noteStill()
		sent := c.sights.absentAt(end)
		if sent < 0 {
			undated[c.tp] = end
			sent = c.unreportedAt()
		}
		at = min(at, sent)
	}
	return at, undated
}

// unreportedAt dates a partition whose sightings a truncation has discarded, because a session does not repeat an
// unchanged high watermark. It is -1 for any other.
func (c *Copier) unreportedAt() types.Millis {
	f := c.attached.Load()
	if f == nil {
		return types.NoTimestamp
	}
	sent := f.answeredTo.Load() // first, because a later response may report a change
	if sent <= c.joined.Load() || c.sights.absentAt(math.MaxInt64) >= 0 {
		return types.NoTimestamp
	}
	return types.Millis(sent)
}
