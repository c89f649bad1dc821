package log

import (
	"bytes"
	"errors"
	"io/fs"
	"math"
	"slices"

	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// indexCheck compares a segment's three indexes, which have no checksums, with its batches. Each entry is checked
// by itself, because index.interval.bytes may have changed since it was written.
type indexCheck struct {
	pin      *pin
	interval int
	// entries and stamps are those that no batch has confirmed yet.
	entries []indexEntry
	stamps  []timeEntry
	// fileDiffers is set if an index file lacks entries, or has other transactions than the log uses.
	fileDiffers bool
	aborts      abortCheck
	// rebuilt gets the indexes that the batches imply.
	rebuilt *segment
}

func newIndexCheck(l *Log, p *pin) (*indexCheck, error) {
	s := p.seg
	c := &indexCheck{pin: p, interval: l.o.Config.IndexIntervalBytes, rebuilt: newSegment(l.fs, l.dir, s.base)}
	l.mu.Lock()
	listed := slices.DeleteFunc(slices.Clone(s.aborted), func(a txn.Aborted) bool { return a.LastOffset >= p.next })
	sealed, cleaned := s.sealed, s.base < max(l.cleaned, l.evidence)
	l.mu.Unlock()

	var entriesErr, stampsErr error
	c.entries, entriesErr = p.entries.all(s)
	c.stamps, stampsErr = p.stamps.all(s)
	stored, storedErr := readIfThere(l.fs, s.path(txnSuffix))
	snapshot, snapshotErr := readIfThere(l.fs, s.path(snapshotSuffix))
	if err := errors.Join(entriesErr, stampsErr, storedErr, snapshotErr); err != nil {
		return nil, err
	}
	want := encodeAborted(nil, listed)
	isBehind := !sealed && bytes.HasPrefix(want, stored) // an append writes the file last
	c.fileDiffers = !bytes.HasPrefix(stored, want) && !isBehind ||
		int64(len(c.entries)) < p.entries.len() || int64(len(c.stamps)) < p.stamps.len()
	c.aborts = newAbortCheck(s.base, listed, snapshot, cleaned)
	return c, nil
}

func readIfThere(fsys vfs.FS, name string) ([]byte, error) {
	b, err := vfs.ReadFile(fsys, name, math.MaxInt32)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return b, err
}

// all returns the entries, or fewer if the file has lost some.
func (x *index[E]) all(s *segment) ([]E, error) {
	var zero E
	suffix, size := zero.layout()
	b, err := readIfThere(s.fs, s.path(suffix))
	out := make([]E, 0, x.len())
	for ; len(b) >= size && int64(len(out)) < x.stored; b = b[size:] {
		out = append(out, zero.decode(b))
	}
	return append(out, x.recent[len(x.recent)-x.pending:]...), err
}

// note takes the segment's next batch.
func (c *indexCheck) note(h *batch.Header, raw []byte) {
	s := c.rebuilt
	pos, rel := s.size, int32(h.LastOffset()-s.base)
	isNewest := h.MaxTimestamp > s.maxTs
	s.noteBatch(h, pos, c.interval)
	if len(c.entries) > 0 && c.entries[0] == (indexEntry{rel, int32(pos)}) {
		c.entries = c.entries[1:]
	}
	if len(c.stamps) > 0 && isNewest && c.stamps[0] == (timeEntry{h.MaxTimestamp, rel}) {
		c.stamps = c.stamps[1:]
	}
	if a, ok := c.aborts.note(h, raw, len(s.aborted)); ok {
		s.aborted = append(s.aborted, a)
	}
}

// holds reports, after the last batch, whether the indexes are right.
func (c *indexCheck) holds() bool {
	return !c.fileDiffers && len(c.entries) == 0 && len(c.stamps) == 0 && c.pin.maxTs == c.rebuilt.maxTs &&
		slices.Equal(c.aborts.listed, c.rebuilt.aborted)
}

// abortCheck derives a segment's aborted transactions from its batches.
type abortCheck struct {
	listed    []txn.Aborted // by the index
	producers *txn.State
	// exact is set if the transactions that were open at the segment's base are known, and no record has been removed.
	// Otherwise a listed transaction counts as right unless the batches contradict it.
	exact      bool
	byMarker   map[types.Offset]txn.Aborted
	lastMarker map[types.ProducerID]types.Offset
}

func newAbortCheck(base types.Offset, listed []txn.Aborted, snapshot []byte, cleaned bool) abortCheck {
	c := abortCheck{
		listed: listed, producers: txn.New(base), exact: base == 0 && !cleaned,
		byMarker: map[types.Offset]txn.Aborted{}, lastMarker: map[types.ProducerID]types.Offset{},
	}
	if state, err := txn.DecodeSnapshot(snapshot, base); err == nil && !cleaned {
		c.producers, c.exact = state, true
	}
	for _, a := range listed {
		c.byMarker[a.LastOffset] = a
	}
	return c
}

// note returns the entry that a batch must have in the index. number is the count of entries before it.
func (c *abortCheck) note(h *batch.Header, raw []byte, number int) (txn.Aborted, bool) {
	if !h.IsControl() {
		if h.IsTransactional() && (c.exact || h.RecordsCount > 0) {
			noteProducer(c.producers, h, raw)
		}
		return txn.Aborted{}, false
	}
	derived, aborted := noteProducer(c.producers, h, raw)
	c.producers.Stable(0, h.NextOffset()) // forgets the ended transaction
	previous, hasPrevious := c.lastMarker[h.ProducerID]
	c.lastMarker[h.ProducerID] = h.LastOffset()

	a, isListed := c.listedFor(h, number)
	if c.exact {
		if aborted && isListed && a.FirstOffset == derived.FirstOffset && a.LastStable <= derived.LastStable {
			return a, true
		}
		return derived, aborted
	}
	if m, err := batch.ParseMarker(raw); err == nil && m.Kind != batch.Abort {
		return txn.Aborted{}, false
	}
	beginsTooEarly := hasPrevious && a.FirstOffset <= previous
	beginsTooLate := aborted && a.FirstOffset > derived.FirstOffset
	if !isListed || beginsTooEarly || beginsTooLate {
		derived.LastStable = 0 // unknown; a lower one only makes a read look at more entries
		return derived, aborted
	}
	if open := c.producers.Open(); len(open) > 0 && a.LastStable > open[0].FirstOffset {
		a.LastStable = 0
	}
	return a, true
}

// listedFor finds a marker's entry even if the entry's producer or marker offset is damaged, and corrects those.
func (c *abortCheck) listedFor(h *batch.Header, number int) (txn.Aborted, bool) {
	a, found := c.byMarker[h.LastOffset()]
	if !found && number < len(c.listed) {
		a = c.listed[number]
		found = a.ProducerID == h.ProducerID && a.FirstOffset < h.LastOffset()
	}
	a.ProducerID, a.LastOffset = h.ProducerID, h.LastOffset()
	a.LastStable = min(a.LastStable, h.NextOffset())
	return a, found
}

// replaceIndexes gives the segment the indexes that the inspection has built. It rolls an active one first.
func (i Inspection) replaceIndexes(l *Log) error {
	old, fresh := i.segment.seg, i.rebuilt
	if old == l.active() {
		if err := l.Roll(); err != nil {
			return err
		}
	}
	if l.compacting || old == l.active() || old.size != fresh.size {
		return ErrCheckOvertaken
	}
	if err := l.syncAll(); err != nil {
		return err
	}
	fresh.next, fresh.created, fresh.shared, fresh.limit = old.next, old.created, old.shared, old.limit
	fresh.stamp()
	files := [...][]byte{
		encodeEntries(nil, fresh.entries.recent), encodeEntries(nil, fresh.stamps.recent), encodeAborted(nil, fresh.aborted),
	}
	suffixes := []string{indexSuffix, timeSuffix, txnSuffix}
	for n, suffix := range suffixes {
		err := vfs.CopySynced(l.fs, old.path(suffix)+vfs.TempSuffix, bytes.NewReader(files[n]), 0, int64(len(files[n])))
		if err != nil {
			return l.refuse("write indexes", err) // Open removes the temporary files
		}
	}
	fresh.entries, fresh.stamps = index[indexEntry]{stored: fresh.entries.len()}, index[timeEntry]{stored: fresh.stamps.len()}
	fresh.sealed = true
	if err := errors.Join(i.swapIndexes(l, suffixes), l.fs.SyncDir(l.dir)); err != nil {
		return l.fail("replace indexes", err)
	}
	l.log.Warn("rebuilt the damaged indexes of a segment", "partition", l.o.TopicPartition.String(), "segment", int64(old.base))
	return nil
}

// swapIndexes renames the new files into place. Readers wait meanwhile, because they open files by name.
func (i Inspection) swapIndexes(l *Log, suffixes []string) (err error) {
	old := i.segment.seg
	l.mu.Lock()
	defer l.mu.Unlock()
	old.retired.Store(true)
	for _, suffix := range suffixes {
		err = errors.Join(err, l.fs.Rename(old.path(suffix)+vfs.TempSuffix, old.path(suffix)))
	}
	l.segs = slices.Clone(l.segs)
	l.segs[l.segmentAt(old.base)] = i.rebuilt
	old.release()
	return err
}
