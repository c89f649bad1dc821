package log

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// ErrRefetchOvertaken means that the log changed under a refetch, or is being compacted.
// Nothing was replaced, and the refetch can be started again.
var ErrRefetchOvertaken = errors.New("the log was truncated or is being compacted")

// ErrRefetchDiffers means that the new copy is not the same history as the log.
var ErrRefetchDiffers = errors.New("the refetched records do not continue into this log")

// Refetch is a second copy of a log that begins at a lower offset. The owner starts it, any
// one goroutine fills and seals it while the log stays in use, and the owner finishes it.
//
// The copy is built in a directory that startup removes. It replaces the log's segments
// through compaction's .swap files, so a crash leaves one copy or the other.
type Refetch struct {
	// From is the new log start. The copy must hold every batch from there up to End.
	From, End types.Offset

	options Options
	start   types.Offset // the log's, when the refetch began
	cuts    int
	copy    *Log // nil before the first batch
	last    batch.Header
	sealed  bool
	gaps    bool // the copy has compaction gaps
	// producers replaces the log's producer state; nil keeps it.
	producers *txn.State
}

// StartRefetch (W) begins a copy from an offset below the log start. The caller must call
// FinishRefetch, whatever happens; compaction pauses until then.
func (l *Log) StartRefetch(from types.Offset) (*Refetch, error) {
	if l.compacting || from < 0 || from >= l.marks.start {
		return nil, ErrRefetchOvertaken
	}
	if err := l.Roll(); err != nil {
		return nil, err
	}
	l.compacting = true
	o := Options{
		FS: l.fs, Dir: SiblingDir(l.dir, "refetch"+deletedFolderSuffix), TopicPartition: l.o.TopicPartition,
		Config: l.cfg, Now: l.o.Now, LogStart: min(from, l.segs[0].base),
	}
	return &Refetch{From: from, End: l.active().base, options: o, start: l.marks.start, cuts: l.cuts}, nil
}

// Append adds whole batches below End to the copy, verifying their checksums and order.
func (r *Refetch) Append(batches []byte) error {
	if r.copy == nil {
		first, err := batch.ParseHeader(batches)
		if err != nil {
			return err
		}
		if err := r.options.FS.RemoveAll(r.options.Dir); err != nil {
			return err
		}
		r.options.LogStart = min(r.options.LogStart, first.BaseOffset)
		if r.copy, _, err = Open(r.options); err != nil {
			return err
		}
	}
	r.gaps = r.gaps || r.copy.hasGaps(batches, r.copy.marks.start == r.copy.marks.end)
	a, err := r.copy.AppendAsFollower(batches, 1<<31-1)
	return errors.Join(err, a.StoppedBy)
}

// Seal syncs the complete copy.
func (r *Refetch) Seal() (err error) {
	if r.copy == nil {
		return fmt.Errorf("%w: there are none below offset %d", ErrRefetchDiffers, r.End)
	}
	if r.last, _, err = r.copy.batchBefore(r.copy.marks.end); err != nil {
		return err
	}
	if err = r.copy.Roll(); err == nil {
		err = r.copy.Close()
	}
	r.sealed = err == nil
	return err
}

// FinishRefetch (W) replaces the segments below End by a sealed copy and lowers the log
// start. A copy that was not sealed is discarded.
func (l *Log) FinishRefetch(r *Refetch) error {
	l.compacting = false
	defer r.Discard()
	if !r.sealed {
		return nil
	}
	if err := l.usable(); err != nil {
		return err
	}
	if r.cuts != l.cuts || r.start != l.marks.start {
		return ErrRefetchOvertaken
	}
	if err := l.continues(r); err != nil {
		return err
	}
	history, err := l.extendedHistory(r)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRefetchDiffers, err)
	}
	if err := l.syncAll(); err != nil {
		return err
	}
	if r.gaps {
		if err := l.MarkUnchecked(); err != nil {
			return err
		}
	}
	l.archive(slices.IndexFunc(l.segs, func(s *segment) bool { return s.base >= r.End }))
	// The copy is uncompacted. The checkpoints also keep the old log start until the swap is durable.
	l.reachesCleaned(0, max(l.cleaned, l.evidence))
	if err := l.writeCheckpoints(); err != nil {
		return err
	}
	fresh := r.copy.segs[:len(r.copy.segs)-1]
	if err := l.commitRefetch(fresh); err != nil {
		return l.fail("move refetched segments", err)
	}
	if err := l.installRefetch(r, fresh, &history); err != nil {
		return l.fail("swap refetched segments", err)
	}
	return l.owe(func() error {
		if err := l.writeHistory(l.history); err != nil {
			return l.refuse("write epoch history", err)
		}
		return l.writeCheckpoints()
	})
}

// Discard removes the copy, so that FinishRefetch replaces nothing. Repeating it does nothing.
func (r *Refetch) Discard() {
	r.sealed = false
	if r.copy != nil {
		r.copy.CloseUnclean()
		r.copy = nil
		_ = r.options.FS.RemoveAll(r.options.Dir) // startup removes it otherwise
	}
}

// continues checks that the log's records from End on follow the copy.
func (l *Log) continues(r *Refetch) error {
	if r.copy.marks.end > r.End || r.copy.segs[0].base > l.segs[0].base {
		return fmt.Errorf("%w: their batches do not end at offset %d", ErrRefetchDiffers, r.End)
	}
	for _, t := range r.copy.producers.Open() {
		if t.FirstOffset < r.start { // the log's aborted index may not cover its first records
			return fmt.Errorf("%w: the transaction at offset %d is still open", ErrRefetchDiffers, t.FirstOffset)
		}
	}
	ours, ok, err := l.batchBefore(r.End)
	switch {
	case err != nil:
		return l.fail("read the last batch", err)
	case !ok || ours.LastOffset() < r.start:
		return nil
	case !l.cfg.Compact && ours != r.last:
		return fmt.Errorf("%w: the batch at offset %d differs", ErrRefetchDiffers, ours.BaseOffset)
	}
	if e, known := l.history.EpochForOffset(r.last.LastOffset()); known && e != r.last.PartitionLeaderEpoch {
		return fmt.Errorf("%w: offset %d has another leader epoch", ErrRefetchDiffers, r.last.LastOffset())
	}
	return nil
}

// extendedHistory is the log's epoch history with the copy's older epochs in front.
func (l *Log) extendedHistory(r *Refetch) (epoch.History, error) {
	ours := l.history.Entries()
	if next, ok := l.history.EpochForOffset(r.End); ok && next < r.last.PartitionLeaderEpoch {
		return epoch.History{}, ErrEpochFell
	}
	older := slices.DeleteFunc(slices.Clone(r.copy.history.Entries()), func(e epoch.Entry) bool {
		return len(ours) > 0 && (e.Epoch > ours[0].Epoch || e.Start >= ours[0].Start)
	})
	if len(ours) > 0 && len(older) > 0 && older[len(older)-1].Epoch == ours[0].Epoch {
		ours = ours[1:]
	}
	h, err := epoch.FromEntries(append(older, ours...))
	h.TruncateFromStart(r.From)
	return h, err
}

// commitRefetch moves the copy into the log's directory as .swap files. While the lowest
// segment is named .cleaned, recovery discards them all; its rename is the commit.
func (l *Log) commitRefetch(fresh []*segment) error {
	for i, s := range fresh {
		mark := swapSuffix
		if i == 0 {
			mark = cleanedSuffix
		}
		for _, suffix := range segmentSuffixes {
			err := l.fs.Link(s.path(suffix), join(l.dir, FileName(s.base, suffix)+mark))
			if err != nil && (suffix != txnSuffix || vfs.IgnoreAbsent(err) != nil) {
				return err
			}
		}
		if i == 0 || i == len(fresh)-1 {
			if err := l.fs.SyncDir(l.dir); err != nil {
				return err
			}
		}
	}
	if err := l.renameFiles(fresh[0].base, cleanedSuffix, swapSuffix); err != nil {
		return err
	}
	return l.fs.SyncDir(l.dir)
}

// installRefetch completes the swap. Readers wait meanwhile, because they open files by name.
func (l *Log) installRefetch(r *Refetch, fresh []*segment, history *epoch.History) error {
	l.untouched = false
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := slices.IndexFunc(l.segs, func(s *segment) bool { return s.base >= r.End })
	old := l.segs[:kept]
	segs := make([]*segment, 0, len(fresh))
	for _, from := range fresh {
		s := newSegment(l.fs, l.dir, from.base)
		s.size, s.next, s.aborted = from.size, from.next, from.aborted
		s.maxTs, s.maxTsLast, s.firstTs = from.maxTs, from.maxTsLast, from.firstTs
		s.sealed, s.entries, s.stamps = true, from.entries, from.stamps
		segs, l.size = append(segs, s), l.size+s.size
	}
	for _, s := range old {
		l.size -= s.size
	}
	l.segs = append(segs, l.segs[kept:]...)
	l.replacements++
	if err := errors.Join(l.removeSegmentFiles(old), l.fs.SyncDir(l.dir)); err != nil {
		return err
	}
	for _, s := range fresh {
		if err := l.renameFiles(s.base, swapSuffix, ""); err != nil {
			return err
		}
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return err
	}
	l.marks.start, l.history, l.producers = r.From, history, cmp.Or(r.producers, l.producers)
	l.settle()
	return nil
}
