package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// logStarts are what the checkers know of one partition's log start.
type logStarts struct {
	// legal is the highest log start that retention or DeleteRecords made somewhere.
	legal types.Offset
	// asked is the highest offset that an operator asked to delete up to; -1: none, marks up to the high watermark.
	asked types.Offset
	// deleted are the deletions that were answered as done on every in-sync replica (KIP-107).
	deleted []deletion
}

// deletion is an answer to DeleteRecords: below low nothing was left, when it came, on who was in sync or eligible.
type deletion struct {
	low types.Offset
	at  time.Duration
	by  []types.BrokerID
}

// startMoved judges a log start that isn't where it was (LogStartLegal): it rises, up to the
// high watermark at most, because somebody asked for it, retention demands it, or
// the leader's has risen before. It is elsewhere altogether where the whole log begins anew.
func (j *Judge) startMoved(m *Machine, h *Held, v log.View, start, end types.Offset) {
	l := j.ledger(h.ID)
	bad := func(format string, args ...any) {
		j.fail("LogStartLegal", "%s %s: the log start moves from %d to %d, log end %d, high watermark %d: "+format,
			append([]any{m.Name, h.Part.Name(), start, v.LogStart, v.LogEnd, v.HighWatermark}, args...)...)
	}
	switch {
	case v.LogStart > end: // restarted above its end
		if v.LogStart > l.starts.legal {
			bad("no leader's log starts there")
		}
	case v.LogStart < start:
		// An empty log goes down to the batch that the leader's log start lies in.
		if v.LogEnd > start && start < end && !j.c.Kernel.Exempts(kernel.LogStartLowered, l.unclean >= 0) {
			bad("it falls")
		}
	case h.Part.IsFollowing() && v.LogStart <= l.starts.legal:
		j.c.Kernel.Probe("follower: log start follows the leader's")
	case v.LogStart > v.HighWatermark:
		bad("above what is committed")
	case h.Part.IsFollowing() && l.compacted && v.LogStart == v.LogEnd:
		// A cut in a gap that compaction left, with no record below: the empty log begins there.
	case v.LogStart > l.starts.asked && m.Node.LeaseIsOver():
		j.fail("DeletesWithLease", "%s %s: retention moves the log start from %d to %d without a lease (R10)",
			m.Name, h.Part.Name(), start, v.LogStart)
	case v.LogStart <= l.starts.asked, j.c.Options.RetentionBytes > 0 && !l.compacted && v.Size >= j.c.Options.RetentionBytes:
		l.starts.legal = max(l.starts.legal, v.LogStart)
	default:
		bad("nobody asked for more than %d, and %d bytes are left (retention.bytes %d)", l.starts.asked, v.Size, j.c.Options.RetentionBytes)
	}
}

// staysDeleted demands of a new leader that what was deleted everywhere is gone
// (DeletedIsGone), if it was in sync or eligible when that was said. That holds across
// crashes. Each answer is judged by its own moment: one that comes
// after an unclean election, and promises less, doesn't renew what that one took.
func (j *Judge) staysDeleted(m *Machine, h *Held, l *ledger) {
	for i := range l.starts.deleted {
		d := &l.starts.deleted[i]
		if h.Start >= d.low {
			continue
		}
		if !slices.Contains(d.by, m.ID) || j.c.Kernel.Exempts(kernel.LogStartLowered, l.unclean >= d.at) {
			continue
		}
		j.fail("DeletedIsGone", "%s %s: leads with log start %d; records below %d were deleted on every in-sync and eligible replica",
			m.Name, h.Part.Name(), h.Start, d.low)
		return
	}
}

// deleteRecords is an operator's DeleteRecords at a partition's leader.
func (c *Cluster) deleteRecords(d kernel.Dice) string {
	id, ok := c.anyPartition(d)
	l := c.Check.ledger(id)
	r := l.record
	if !ok || r == nil || c.Options.Compacted || id.Topic == c.offsetsTopic {
		return ""
	}
	m := c.Machine(r.Leader)
	if m == nil || !m.Serves() || m.Held(id) == nil {
		return ""
	}
	h := m.Held(id)
	before := types.NoOffset
	if span := int64(h.hw - h.Start); span > 0 && d.Chance(0.8) {
		before = h.Start + types.Offset(d.Int64N(span+2)) // one above the mark is refused
	}
	what := fmt.Sprintf("partition %d before %d at %s", id.Number, before, m.Name)
	m.Task(func() {
		part, err := m.Node.Partitions().Get(id.Topic, id.Number)
		if err == nil {
			asked := before
			if asked == types.NoOffset {
				asked = 1 << 60
			}
			l.starts.asked = max(l.starts.asked, asked)
			ctx, cancel := m.Process.WithTimeout(m.Node.Context(), 5*time.Second)
			defer cancel()
			var low types.Offset
			if low, err = part.DeleteRecords(ctx, before); err == nil {
				if l.record != nil {
					done := deletion{low: low, at: c.Kernel.Now, by: slices.Concat(l.record.ISRIDs(), l.record.ELRIDs())}
					l.starts.deleted = append(l.starts.deleted, done)
				}
				c.Kernel.Probe("operator: records deleted on every in-sync replica")
			}
		}
		if err != nil && !errors.Is(err, context.Canceled) {
			c.Kernel.Note("operator", "delete records: %s: %v", what, err)
		} else {
			c.Kernel.Note("operator", "delete records: %s: done", what)
		}
	})
	return what
}

// foreignRecord looks in a compacted batch for a record that the batch as it was
// written doesn't hold, and gives its offset.
func foreignRecord(now, written []byte) (types.Offset, bool) {
	hash := func(r *batch.Record) uint64 { return mixed(mixed(SumOf(r.Key), SumOf(r.Value)), uint64(r.Timestamp)) }
	had := map[types.Offset]uint64{}
	for it := batch.Records(written, nil); it.Next(); {
		had[it.Record.Offset] = hash(&it.Record)
	}
	for it := batch.Records(now, nil); it.Next(); {
		if sum, ok := had[it.Record.Offset]; !ok || sum != hash(&it.Record) {
			return it.Record.Offset, true
		}
	}
	return 0, false
}
