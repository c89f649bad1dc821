package catalog

import (
	"slices"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
)

// Chain lists the runs that hold a partition's records, in order. Each run counts up to the
// beginning of the next, and the last up to the position's end. Whatever else a run has, because
// the log was truncated or a deposed leader kept uploading, is not part of the chain.
type Chain struct {
	Runs []Run `json:"runs"`
}

// Run is a series of adjoining extents that one stream has written.
type Run struct {
	Stream string       `json:"stream"`
	ID     int64        `json:"id"`
	From   types.Offset `json:"from"`
	// Order and At belong to the manifest with its first extent.
	Order Order        `json:"order"`
	At    types.Millis `json:"at"`
}

// Within returns the chain without the runs that have no offset from start to end. It returns c if there are none such.
func (c *Chain) Within(start, end types.Offset) *Chain {
	runs := c.Runs
	for len(runs) > 0 && (start >= end || runs[len(runs)-1].From >= end) {
		runs = runs[:len(runs)-1]
	}
	for len(runs) > 1 && runs[1].From <= start {
		runs = runs[1:]
	}
	if len(runs) == len(c.Runs) {
		return c
	}
	return &Chain{Runs: runs}
}

// With returns the chain followed by a run.
func (c *Chain) With(r Run) *Chain { return &Chain{Runs: append(slices.Clone(c.Runs), r)} }

// Needs returns the lower of an order and that of the chain's oldest manifest.
func (c *Chain) Needs(order Order) Order {
	for _, r := range c.Runs {
		order = min(order, r.Order)
	}
	return order
}

// IsExpired reports whether the chain needs a manifest below the lowest order that exists.
func (c *Chain) IsExpired(oldest Order) bool { return c.Needs(oldest) < oldest }

// runsPerRefresh is how finely a chain follows retention.
const runsPerRefresh = 16

// Extends reports whether more extents can join the chain's last run, which the stream has open under an id.
func (c *Chain) Extends(stream string, id int64, now, refresh types.Millis) bool {
	if len(c.Runs) == 0 {
		return false
	}
	last := c.Runs[len(c.Runs)-1]
	return last.Stream == stream && last.ID == id && now-last.At < refresh/runsPerRefresh
}

// IsDue reports whether the chain needs objects that are so old that the log should be uploaded again.
func (c *Chain) IsDue(now, refresh types.Millis) bool {
	return len(c.Runs) > 0 && now-c.Runs[0].At >= refresh
}

// IsBloated reports whether a compacted log's chain has so many superseded records that the log should be uploaded again.
func IsBloated(chainBytes, logBytes int64) bool { return chainBytes > 2*logBytes+256<<10 }

// Log is a leader's log, as far as it decides where an upload continues.
type Log struct {
	Start, End types.Offset
	Epochs     *epoch.History
	Timelines  timeline.List
	// Tail is the batch that holds the last offset of the position's tail, if that can be compared.
	Tail      types.Tail
	Compacted bool
	Unchecked bool
	// Truncated is set if the log is known to have been truncated since the position was taken.
	Truncated bool
}

// Resume returns the offset up to which a log has the same records as the archive. It returns
// false if that is unknown, so that the log must be uploaded again.
func Resume(p Position, l Log) (types.Offset, bool) {
	switch {
	case l.End < p.Start || p.Start == p.End && l.Start < p.Start:
		return 0, false
	case p.Start == p.End || l.Start >= p.End:
		return p.End, true // no archived record is left in the log
	case p.Unchecked && !l.Unchecked:
		return 0, false // a repair may have replaced the log
	}
	hasTail := l.Tail.Known && p.Tail.Next > 0
	if hasTail && l.Tail.Next == p.Tail.Next && l.Tail.Sum == p.Tail.CRC && l.Tail.Epoch == p.Tail.Epoch && l.End >= p.End {
		return p.End, true
	}
	owner, _ := l.Timelines.Owner(p.Tail.Epoch)
	_, known := l.Epochs.Entry(p.Tail.Epoch)
	if !known || owner.ID != p.Tail.Timeline {
		return 0, false
	}
	shared := l.End
	if next, ok := l.Epochs.Next(p.Tail.Epoch); ok {
		shared = min(shared, next.Start)
	}
	if shared >= p.End {
		return p.End, !hasTail && !l.Truncated // a source without epochs writes other batches in the same one
	}
	// Compaction may have removed older values for the sake of the truncated records.
	return shared, !l.Compacted && shared > p.Start
}

// MayMissTombstone reports whether a read with compaction gaps can lack a tombstone or a marker
// for records that the chain already has. rewritten is the offset below which the log's own cleaner
// has worked. followed says that this log has been archived up to its end before, so that any other
// gap came from the source, and has marked the log as unchecked.
func MayMissTombstone(from, rewritten types.Offset, followed bool) bool {
	return !followed || rewritten > from
}
