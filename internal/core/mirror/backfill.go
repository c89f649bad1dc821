package mirror

import "tidemark/internal/core/meta"

// A backfill copies the records that the source already had when the log began or restarted here.
// It begins with the segment that expires next, so ordinary retention can overtake it. Such a gap
// is reported, and the backfill begins again at the source's log start (R28).

// backfillOf returns the backfill of an empty log, which is zero if there is nothing to copy.
func backfillOf(s Source) meta.Backfill {
	if s.LogEnd <= s.LogStart {
		return meta.Backfill{}
	}
	return meta.Backfill{Start: s.LogStart, End: s.LogEnd}
}

func (p *Partition) isBackfilling(own *Own) bool { return own.LogEnd < p.rec.Mirror.Backfill.End }

// backfillNow returns the backfill that the record must have before the next fetch.
func (p *Partition) backfillNow(restarted bool) meta.Backfill {
	stored := p.rec.Mirror.Backfill
	if restarted && stored.Start != p.source.LogStart {
		return backfillOf(p.source)
	}
	return stored
}
