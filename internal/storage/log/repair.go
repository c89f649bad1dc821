package log

import (
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// ErrMarkerLost means that a transaction has ended upstream, but neither its marker nor its
// records are there any more, so its outcome cannot be determined.
var ErrMarkerLost = errors.New("a transaction's marker is lost")

// Repair is a new copy of an unchecked log. The offsets that the upstream log covers come from
// there, and the rest from the log itself. The owner starts it, any one goroutine fills it
// while the log stays in use, and the owner finishes it. Like a Refetch, it replaces the
// segments atomically.
type Repair struct {
	Check

	l       *Log
	staged  Refetch
	spool   vfs.File
	chunks  []spooled    // in the order of Prepend
	next    types.Offset // the copy holds everything below
	from    types.Offset // where the upstream's batches begin
	refills bool         // it belongs to a Refill
}

// spooled is where one Prepend's batches are in the spool file.
type spooled struct{ pos, size int64 }

// repairReadBytes is how much of the log a repair reads at a time.
const repairReadBytes = 1 << 20

// StartRepair (W) begins a repair. The caller must call Discard afterwards, whatever happens.
func (l *Log) StartRepair(c Check) (*Repair, error) {
	if err := l.usable(); err != nil {
		return nil, err
	}
	if l.Overtakes(c) || !l.Unchecked() {
		return nil, ErrCheckOvertaken
	}
	return l.newRepair(c), nil
}

func (l *Log) newRepair(c Check) *Repair {
	o := Options{
		FS: l.fs, Dir: SiblingDir(l.dir, "repair"+deletedFolderSuffix), TopicPartition: l.o.TopicPartition,
		Config: l.cfg, Now: l.o.Now, LogStart: l.segs[0].base,
	}
	return &Repair{Check: c, l: l, staged: Refetch{options: o}}
}

// Prepend stores whole batches of the upstream log that precede those of the last call.
func (r *Repair) Prepend(batches []byte) (err error) {
	o := &r.staged.options
	if r.spool == nil {
		if err = errors.Join(o.FS.RemoveAll(o.Dir), o.FS.MkdirAll(o.Dir)); err == nil {
			r.spool, err = o.FS.Create(join(o.Dir, "spool"))
		}
	}
	if err != nil || len(batches) == 0 {
		return err
	}
	first, err := batch.ParseHeader(batches)
	if err != nil {
		return err
	}
	o.LogStart = min(o.LogStart, first.BaseOffset)
	chunk := spooled{size: int64(len(batches))}
	if n := len(r.chunks); n > 0 {
		chunk.pos = r.chunks[n-1].pos + r.chunks[n-1].size
	}
	r.chunks = append(r.chunks, chunk)
	_, err = r.spool.WriteAt(batches, chunk.pos)
	return err
}

// Assemble builds the copy, once Prepend has been given every upstream batch from the offset
// up to End.
func (r *Repair) Assemble(from types.Offset) (err error) {
	if err := r.Prepend(nil); err != nil {
		return err
	}
	if r.staged.copy, _, err = Open(r.staged.options); err != nil {
		return err
	}
	r.from = from
	kept, err := r.findKept()
	if err != nil {
		return err
	}
	_, err = r.readOwn(r.l.View().LogStart, min(from, r.End), func(raw []byte) error {
		raw, err := kept.withoutDeleted(raw)
		if err != nil {
			return err
		}
		return r.append(raw)
	})
	if err != nil {
		return err
	}
	kept.keepMarkersOf(r.staged.copy.producers.Open())
	if err := r.eachChunk(func(raw []byte) error { return r.append(kept.withMarkers(raw)) }); err != nil {
		return err
	}
	if rest := kept.takeMarkers(r.End); rest != nil {
		if err := r.append(rest); err != nil {
			return err
		}
	}
	r.next = max(r.End, r.staged.copy.marks.end)
	return errors.Join(r.spool.Truncate(0), r.CatchUp())
}

// Copy returns the assembled copy, for the goroutine that fills it to read.
func (r *Repair) Copy() *Log { return r.staged.copy }

// eachChunk passes the downloaded batches to f in offset order.
func (r *Repair) eachChunk(f func([]byte) error) error {
	for _, chunk := range slices.Backward(r.chunks) {
		raw := make([]byte, chunk.size)
		if _, err := r.spool.ReadAt(raw, chunk.pos); err != nil {
			return err
		}
		if err := f(raw); err != nil {
			return err
		}
	}
	return nil
}

// CatchUp adds what the log has gained to the copy and syncs it, which leaves FinishRepair little to do.
func (r *Repair) CatchUp() error {
	if err := r.copyOwn(r.l.View().LogEnd); err != nil {
		return err
	}
	return r.staged.copy.Flush()
}

// copyOwn adds the log's own batches that end at or below an offset.
func (r *Repair) copyOwn(to types.Offset) (err error) {
	r.next, err = r.readOwn(r.next, to, r.append)
	return err
}

// readOwn passes to f the log's batches from an offset on that end at or below to, and returns the
// offset after them. It fails if the log start passes it: skipping could leave out a marker.
func (r *Repair) readOwn(next, to types.Offset, f func([]byte) error) (types.Offset, error) {
	for next < to {
		chunk, err := r.l.Read(next, ReadLimit{To: to, MaxBytes: repairReadBytes, MinOne: true})
		var raw []byte
		if err == nil {
			raw, err = chunk.ReadInto(nil)
			chunk.Release()
		}
		if r.l.View().LogStart > next {
			return next, fmt.Errorf("%w: its log start has passed offset %d", ErrCheckOvertaken, next)
		}
		size := 0
		for it := batch.Iterate(raw); it.Next() && it.Header.NextOffset() <= to; {
			size, next = size+len(it.Raw), it.Header.NextOffset()
		}
		if err != nil || size == 0 {
			return next, err
		}
		if err := f(raw[:size]); err != nil {
			return next, err
		}
	}
	return next, nil
}

func (r *Repair) append(batches []byte) error {
	a, err := r.staged.copy.AppendAsFollower(batches, 1<<31-1)
	r.staged.copy.SetHighWatermark(r.l.View().HighWatermark) // lets the copy forget ended transactions
	return errors.Join(err, a.StoppedBy)
}

// Discard removes what is left of the repair's files.
func (r *Repair) Discard() {
	if r.spool != nil {
		_ = r.spool.Close()
		r.spool = nil
	}
	r.staged.Discard()
	_ = r.staged.options.FS.RemoveAll(r.staged.options.Dir) // startup removes it otherwise
}

// FinishRepair (W) replaces the log's segments by the assembled copy and marks the log as checked.
//
// The upstream cleaner removed records in favour of newer ones. The caller must wait until the
// log has those: until it reaches the high watermark of the last upstream read. stable is that
// read's last stable offset, which bounds what the cleaner relied on.
func (l *Log) FinishRepair(r *Repair, stable types.Offset) error {
	if l.Overtakes(r.Check) {
		return ErrCheckOvertaken
	}
	if err := l.installRepair(r, stable); err != nil {
		return err
	}
	return l.MarkChecked(r.Check)
}

// installRepair replaces the log's segments by the copy's.
func (l *Log) installRepair(r *Repair, stable types.Offset) error {
	if err := l.usable(); err != nil {
		return err
	}
	if l.compacting || l.segs[0].base < r.staged.options.LogStart {
		return ErrCheckOvertaken
	}
	if l.cfg.Compact { // the copy has the upstream's gaps
		if err := l.recordCompaction(l.cfg.Compaction()); err != nil {
			return err
		}
	}
	fresh, err := r.seal(stable)
	if err != nil {
		return err
	}
	if err := l.Roll(); err != nil {
		return err
	}
	if err := l.syncAll(); err != nil {
		return err
	}
	if !r.refills || l.Cleaned() > 0 || l.marks.start > l.segs[0].base { // otherwise the copy has all that they have
		l.archive(len(l.segs))
	}
	l.reachesCleaned(0, max(l.cleaned, l.evidence, min(stable, l.marks.end)))
	if err := l.writeCheckpoints(); err != nil {
		return err
	}
	// Without snapshots, recovery derives the producers from whichever copy a crash leaves.
	if err := l.removeSnapshotsAbove(types.NoOffset); err != nil {
		return l.fail("remove producer snapshots", err)
	}
	if err := l.commitRefetch(fresh); err != nil {
		return l.fail("move repaired segments", err)
	}
	history := l.repairedHistory(r.staged.copy.history)
	if r.refills { // an epoch may have begun anywhere in a damaged range
		copied := r.staged.copy.history.Clone()
		copied.TruncateFromStart(l.marks.start)
		history = &copied
	}
	r.staged.From, r.staged.End = max(l.marks.start, fresh[0].base), l.active().base
	fresh[len(fresh)-1].next = r.staged.End
	r.staged.producers = r.staged.copy.producers
	r.staged.producers.Advance(l.marks.end)
	if err := l.installRefetch(&r.staged, fresh, history); err != nil {
		return l.fail("swap repaired segments", err)
	}
	if err := l.takeSnapshotsOf(fresh); vfs.IsDiskFault(err) {
		return l.fail("link producer snapshots", err)
	}
	return l.owe(func() error {
		if err := l.writeHistory(l.history); err != nil {
			return l.refuse("write epoch history", err)
		}
		if err := l.takeSnapshot(); err != nil {
			return l.refuse("write producer snapshot", err)
		}
		return nil
	})
}

// takeSnapshotsOf links the snapshots with which a copy's segments begin. A missing one only lengthens a replay.
func (l *Log) takeSnapshotsOf(copied []*segment) error {
	for _, s := range copied[1:] {
		if err := l.fs.Link(s.path(snapshotSuffix), join(l.dir, FileName(s.base, snapshotSuffix))); err != nil {
			return err
		}
	}
	return nil
}

// seal completes and closes the copy, and returns its segments.
func (r *Repair) seal(stable types.Offset) ([]*segment, error) {
	staged := r.staged.copy
	if err := r.copyOwn(r.l.marks.end); err != nil {
		return nil, err
	}
	isLost := func(t txn.Txn) bool { return t.FirstOffset < r.from && r.from < stable }
	if i := slices.IndexFunc(staged.producers.Open(), isLost); i >= 0 {
		return nil, fmt.Errorf("%w: it began at offset %d, below the upstream log start", ErrMarkerLost, staged.producers.Open()[i].FirstOffset)
	}
	if staged.size == 0 {
		return nil, fmt.Errorf("%w: no batch is left", ErrCheckOvertaken)
	}
	if err := staged.Roll(); err != nil {
		return nil, err
	}
	return staged.segs[:len(staged.segs)-1], staged.Close()
}

// repairedHistory is the epoch history for the copy's batches. It differs from the log's only
// if the copy has batches inside the log's gaps, where an entry may start too low (R4).
func (l *Log) repairedHistory(copied *epoch.History) *epoch.History {
	starts := map[types.LeaderEpoch]types.Offset{}
	for _, e := range l.history.Entries() {
		starts[e.Epoch] = e.Start
	}
	entries, differs := slices.Clone(copied.Entries()), false
	for i, e := range entries {
		start, known := starts[e.Epoch]
		differs = differs || !known || start < e.Start
		entries[i].Start = max(e.Start, start)
	}
	h, err := epoch.FromEntries(entries)
	if !differs || err != nil {
		return l.history
	}
	h.TruncateFromStart(l.marks.start)
	return &h
}
