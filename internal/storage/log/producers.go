package log

import (
	"errors"
	"io/fs"
	"slices"

	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// maxSnapshotBytes bounds what is read of a snapshot: 20 million producers.
const maxSnapshotBytes = 1 << 30

// snapshots lists the offsets of the .snapshot files, rising.
func (l *Log) snapshots() ([]types.Offset, error) {
	names, err := l.fs.List(l.dir)
	if err != nil {
		return nil, err
	}
	var out []types.Offset
	for _, name := range names {
		if o, suffix, ok := parseFileName(name); ok && suffix == snapshotSuffix {
			out = append(out, o)
		}
	}
	return out, nil
}

// producersBelow reads the newest readable snapshot at or below o. Without one
// the state is empty at the log's first offset: a replay from there on is whole.
// Unreadable ones are passed over; the next open removes them.
func (l *Log) producersBelow(o types.Offset) (*txn.State, error) {
	snaps, err := l.snapshots()
	if err != nil {
		return nil, err
	}
	for _, at := range slices.Backward(snaps) {
		if at > o || at < l.segs[0].base {
			continue
		}
		b, err := vfs.ReadFile(l.fs, join(l.dir, FileName(at, snapshotSuffix)), maxSnapshotBytes)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		state, err := txn.DecodeSnapshot(b, at)
		if err == nil {
			return state, nil
		}
		l.badSnapshots = append(l.badSnapshots, at)
		l.log.Warn("skipping an unreadable producer snapshot", "partition", l.o.TopicPartition.String(), "offset", int64(at), "err", err)
	}
	return txn.New(min(l.segs[0].base, o)), nil
}

// loadProducers returns the producer state of a log whose batches need no check.
func (l *Log) loadProducers(r *Recovery) (*txn.State, error) {
	state, err := l.producersBelow(l.marks.end)
	if err != nil {
		return nil, err
	}
	if l.now()-state.Newest() < recallAge {
		l.recall(state)
	}
	r.ProducersReplayed, err = l.replayInto(state, l.marks.end, func(*segment, txn.Aborted) {})
	return state, err
}

// ProducersAt (W) returns a copy of the producer state as a truncation to an offset would leave it.
func (l *Log) ProducersAt(o types.Offset) (*txn.State, error) {
	if o == l.marks.end {
		return l.producers.Clone(), nil
	}
	return l.producersAt(o)
}

// recallBytes is how much of the log below a snapshot is searched for the batches
// before the newest one of each producer: what several clients have on their way.
const recallBytes = 2 << 20

// recallAge is for how long after its last record a producer may still send again
// what it sent before a clean restart: longer than clients try.
const recallAge = 10 * 60 * 1000

// recall looks below a snapshot for the batches before the newest one of each
// producer, which a snapshot doesn't hold. A client that has heard of none of its
// last batches sends the oldest of them first: if that one is not known to be a
// repetition it is refused as out of order, and the client writes them all anew.
// What can't be read is left out: without it the state is what Kafka's would be.
func (l *Log) recall(state *txn.State) {
	if state.Len() == 0 {
		return
	}
	farthest, err := l.below(state.End(), recallBytes)
	for bytes := int64(recallBytes / 64); err == nil && bytes <= recallBytes && state.MayRecall(farthest); bytes *= 8 {
		var from types.Offset
		from, err = l.recallWithin(state, bytes)
		if from <= farthest {
			break
		}
	}
	if err != nil {
		l.log.Warn("the log below a producer snapshot can't be read; a retry may be written twice", "partition", l.o.TopicPartition.String(), "offset", int64(state.End()), "err", err)
	}
}

// recallWithin searches so many bytes below the state's end, and returns the offset at which it began.
func (l *Log) recallWithin(state *txn.State, bytes int64) (types.Offset, error) {
	from, err := l.below(state.End(), bytes)
	if err != nil {
		return from, err
	}
	older := txn.New(from)
	if _, err := l.replayInto(older, state.End(), func(*segment, txn.Aborted) {}); err != nil {
		return from, err
	}
	state.Recall(older)
	return from, nil
}

// below gives the base offset of a batch that lies about so many bytes below an offset.
func (l *Log) below(o types.Offset, bytes int64) (types.Offset, error) {
	for i := l.segmentAt(o - 1); ; i-- {
		s := l.segs[i]
		p, end := s.look(), s.size
		if o < s.next {
			end, _ = p.floor(o) // an unreadable index fails again below
		}
		if end < bytes && i > 0 {
			bytes -= end
			continue
		}
		pos, _, err := p.floorByPos(max(0, end-bytes))
		if err != nil {
			return s.base, err
		}
		return p.baseAt(pos)
	}
}

// replayInto replays the batches from the state's end up to end. aborted gets
// each aborted transaction with the segment of its marker.
func (l *Log) replayInto(state *txn.State, end types.Offset, aborted func(*segment, txn.Aborted)) (batches int, err error) {
	for _, s := range l.segs {
		if s.next <= state.End() || s.base >= end || s.size == 0 {
			continue
		}
		p := s.look()
		f, err := p.file()
		if err != nil {
			return batches, err
		}
		_, pos, _, err := p.locate(state.End(), 0)
		if err != nil {
			return batches, err
		}
		stop := s.size
		if s.next > end {
			stop, err = p.endBelow(end, pos)
			if err != nil {
				return batches, err
			}
		}
		n, err := replay(f, pos, stop, state, func(a txn.Aborted) { aborted(s, a) })
		batches += n
		if err != nil {
			return batches, err
		}
	}
	state.Advance(end)
	return batches, nil
}

// replay tells the state of the batches in [pos, end) of a file that lie at or above its end.
func replay(f vfs.File, pos, end int64, state *txn.State, aborted func(txn.Aborted)) (batches int, err error) {
	var raw []byte
	w := walk(f, pos, end)
	defer w.done()
	for w.next() {
		if w.h.LastOffset() < state.End() {
			continue
		}
		if w.h.IsControl() {
			if raw, err = w.raw(raw); err != nil {
				return batches, err
			}
		}
		if a, ok := noteProducer(state, &w.h, raw); ok {
			aborted(a)
		}
		batches++
	}
	return batches, w.err
}

// noteProducer tells the state of one batch that the log holds. raw is needed
// for control batches only.
func noteProducer(state *txn.State, h *batch.Header, raw []byte) (txn.Aborted, bool) {
	if !h.IsControl() {
		state.Append(producerBatch(h, h.BaseOffset))
		return txn.Aborted{}, false
	}
	m, err := batch.ParseMarker(raw)
	switch {
	case err == nil && m.Kind == batch.PIDReset:
		state.Reset(h.NextOffset())
	case err == nil && (m.Kind == batch.Commit || m.Kind == batch.Abort):
		return state.AppendMarker(txn.Marker{
			ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, CoordinatorEpoch: m.CoordinatorEpoch,
			Abort: m.Kind == batch.Abort, Offset: h.LastOffset(), Timestamp: h.MaxTimestamp,
		})
	default: // a control record that means nothing to producers, or one emptied by compaction
		state.Advance(h.NextOffset())
	}
	return txn.Aborted{}, false
}

// producerBatch is a data batch as the state sees it, at the given base offset.
func producerBatch(h *batch.Header, base types.Offset) txn.Batch {
	return txn.Batch{
		ProducerID: h.ProducerID, ProducerEpoch: h.ProducerEpoch, FirstSequence: h.BaseSequence, LastSequence: h.LastSequence(),
		FirstOffset: base, LastOffset: base + types.Offset(h.LastOffsetDelta), MaxTimestamp: h.MaxTimestamp, Transactional: h.IsTransactional(),
	}
}

// takeSnapshot writes the producer state at the log end.
func (l *Log) takeSnapshot() error { return l.writeSnapshot(l.producers, l.marks.end) }

// writeSnapshot leaves the sync to the next flush. A torn snapshot fails its checksum and is skipped.
func (l *Log) writeSnapshot(state *txn.State, at types.Offset) error {
	name := FileName(at, snapshotSuffix)
	if err := writeFile(l.fs, join(l.dir, name), state.EncodeSnapshot()); err != nil {
		return err
	}
	l.folderChanged = true
	if !slices.Contains(l.unsyncedSnapshots, name) {
		l.unsyncedSnapshots = append(l.unsyncedSnapshots, name)
	}
	return txnSumKeeper{l}.save() // a recovery trusts the indexes below a snapshot
}
