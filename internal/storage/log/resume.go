package log

import (
	"errors"
	"math"
	"slices"

	"tidemark/internal/base/probe"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
)

var probeResumed = probe.New("log: recovery begins at a snapshot inside a segment")

// resume prepares the check of segment i and those after it. The check begins at the segment's newest
// snapshot that the recovery point covers, or at its start if there is none or the indexes are in doubt.
func (p *opening) resume(i int) error {
	l, s := p.l, p.l.segs[i]
	limit := max(l.o.RecoveryPoint, s.base)
	if i+1 < len(l.segs) {
		limit = min(limit, l.segs[i+1].base)
	}
	state, err := l.producersBelow(limit)
	if err != nil {
		return err
	}
	resumed := false
	if state.End() > s.base {
		resumed, err = p.loadBelow(s, state.End())
		if err == nil && !resumed {
			state, err = l.producersBelow(s.base)
		}
		if err != nil {
			return err
		}
	}
	if resumed {
		probeResumed.Reached()
	} else {
		s.forget()
		s.aborted, p.implied = nil, nil
	}
	p.checkFrom, p.producers = s.next, state
	l.recall(state)
	p.r.ProducersReplayed, err = l.replayInto(state, s.next, func(*segment, txn.Aborted) {})
	if err != nil {
		return err
	}
	// The indexes above this point are about to be rewritten, so no snapshot may vouch for them.
	removed, err := l.removeSnapshots(s.next, math.MaxInt64)
	if err == nil && len(removed) > 0 {
		err = l.fs.SyncDir(l.dir)
	}
	return err
}

// loadBelow loads the part of a segment below an offset from its index files. ok is false if they
// are damaged or do not match the batches.
func (p *opening) loadBelow(s *segment, end types.Offset) (ok bool, err error) {
	ok, err = s.loadIndexes()
	if !ok || err != nil {
		return false, err
	}
	if err := s.keepBelow(s, end); err != nil {
		return false, err
	}
	epoch, ok, err := p.walkUnindexed(s, end)
	if !ok || err != nil || s.next != end {
		return false, err
	}
	aborted, err := txnSumKeeper{p.l}.loadAborted(s, math.MaxInt64)
	if _, corrupt := errors.AsType[*CorruptError](err); corrupt {
		return false, nil
	}
	s.aborted = slices.DeleteFunc(aborted, func(a txn.Aborted) bool { return a.LastOffset >= end })
	p.implied = []epochStep{{epoch, end}}
	return err == nil, err
}

// loadIndexes attaches a segment's index files. ok is false if one is missing or torn.
func (s *segment) loadIndexes() (ok bool, err error) {
	s.forget()
	ok, err = s.entries.load(s)
	if !ok || err != nil {
		return false, err
	}
	ok, err = s.stamps.load(s)
	s.takeMaxTimestamp()
	return ok && s.stamps.len() > 0, err
}

// walkUnindexed reads the batches from the last index entry up to an offset, and returns the epoch of
// the last one. ok is false if they contradict the indexes or each other.
func (p *opening) walkUnindexed(s *segment, end types.Offset) (epoch types.LeaderEpoch, ok bool, err error) {
	f, err := s.data.get(s, logSuffix)
	if err != nil {
		return 0, false, err
	}
	size, err := f.Size()
	if err != nil {
		return 0, false, err
	}
	last, indexed := s.entries.last()
	if last.pos < 0 || int64(last.pos) >= size || indexed && s.stamps.len() == 0 {
		return 0, false, nil
	}
	ok, err = s.maxTsHolds()
	if !ok || err != nil {
		return 0, false, err
	}
	epoch = types.NoLeaderEpoch
	w := seek(f, int64(last.pos), size)
	defer w.done()
	for s.next < end && w.next() {
		rel, fits := relative(w.h.LastOffset(), s.base)
		misindexed := indexed && w.at == int64(last.pos) && rel != last.rel
		knowsPrevious := !indexed || w.at > int64(last.pos)
		raised := knowsPrevious && p.isRaised(s, &w.h)
		if !fits || misindexed || raised || w.h.BaseOffset < s.next || w.h.PartitionLeaderEpoch < epoch {
			return 0, false, nil
		}
		epoch = w.h.PartitionLeaderEpoch
		s.noteBatch(&w.h, w.at, math.MaxInt32) // adds no index entry
	}
	if isReadError(w.err) {
		return 0, false, w.err
	}
	return epoch, w.err == nil, nil
}

// loadActive loads the last segment after a clean shutdown. ok is false if it must be checked after all.
func (p *opening) loadActive(s *segment) (ok bool, err error) {
	f, err := s.fs.OpenReadWrite(s.path(logSuffix))
	if err != nil {
		return false, err
	}
	s.data.replace(f)
	s.created = p.l.now()
	size, err := f.Size()
	if err != nil {
		return false, err
	}
	if size > 0 {
		ok, err = s.loadIndexes()
		if ok && err == nil {
			_, ok, err = p.walkUnindexed(s, math.MaxInt64)
		}
		if !ok || err != nil {
			return false, err
		}
	}
	s.aborted, err = txnSumKeeper{p.l}.loadAborted(s, s.next)
	if _, corrupt := errors.AsType[*CorruptError](err); corrupt {
		return false, nil
	}
	return err == nil, err
}
