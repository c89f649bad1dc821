package logcopy

import (
	"fmt"
	"time"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

const (
	// Batches are merged, because Kafka replicates each request before it reads the next. wholeBytes is the size from which a
	// compressed one is sent as it is, because compressing it again would cost more.
	wholeBytes = 64 << 10
	// shortestRun is how many more commits of a producer must follow for its transactions to be merged.
	shortestRun = 4
	// transactionTime is the age at which the writer stops prolonging a transaction. Its timeout at Kafka is at least a minute.
	transactionTime = 15 * time.Second
	// pipelinedFillers is the largest gap whose markers are sent one by one in the pipeline.
	pipelinedFillers = 16
)

// Write copies the local log up to local.End, below which every transaction must be decided.
func (c *Copy) Write(k Appender, local Log) error {
	mayLeaveOpen := c.NeverTimesOut && !c.Compacted && !c.FillerRecords // the next writer would end a transaction in a gap
	isOver := false
	err := c.writeWhile(k, local, func() bool {
		isOver = c.IsTurnOver != nil && (len(c.Written.Open) == 0 || mayLeaveOpen) && c.IsTurnOver()
		return !isOver
	})
	if err != nil || !isOver {
		return err
	}
	c.inStep = len(c.Written.Open) == 0 // the next writer takes open transactions over as it does after a crash
	return ErrTurnOver
}

func (c *Copy) writeWhile(k Appender, local Log, more func() bool) (err error) {
	shift := c.Plan.Map.Shift()
	w := writer{Copy: c, kafka: k, pipe: newPipeline(k), scanner: scan(local, c.Written.Next-shift),
		inRun: map[types.ProducerID]bool{}, begunAt: map[types.ProducerID]time.Duration{}}
	for err == nil && c.Written.Next-shift < local.End && more() {
		err = w.step(c.Written.Next - shift)
		c.Progress()
	}
	err = w.pipe.finish(err)
	c.inStep = c.inStep && err == nil
	return err
}

type writer struct {
	*Copy
	*scanner
	kafka   Appender
	pipe    *pipeline
	builder batch.Builder
	// inRun has the stand-ins for which this writer has seen a later commit.
	inRun map[types.ProducerID]bool
	// begunAt has the value of kafka.Elapsed at which this writer began each stand-in's transaction.
	begunAt map[types.ProducerID]time.Duration
}

// step writes what belongs at a local offset: a batch, a marker or fillers.
func (w *writer) step(at types.Offset) error {
	if w.isWhole(at) {
		w.pos = w.header.NextOffset()
		return w.send(w.raw, w.header, w.header.RecordsCount)
	}
	var blankMarkers types.Offset
	for w.next() && w.Written.IsBlank(w.entry()) {
		w.consume()
		blankMarkers++
	}
	next := w.log.End
	if w.next() {
		next = w.offset()
	}
	switch {
	case w.err != nil:
		return w.err
	case next > at:
		return w.fill(at, next-at, next-at > blankMarkers)
	case w.header.IsControl():
		w.consume()
		return w.writeMarker(at)
	}
	return w.merge(at)
}

// isWhole reports whether a large batch starts at an offset and Kafka would store it unchanged.
func (w *writer) isWhole(at types.Offset) bool {
	h := &w.header
	return w.batch() && h.BaseOffset == at && w.pos <= at && h.NextOffset() <= w.log.End && w.isLarge() &&
		h.RecordsCount == h.LastOffsetDelta+1 && !h.IsControl() && !h.IsLogAppendTime() && !h.HasDeleteHorizon()
}

// isLarge reports whether the scanner's batch is not worth merging with others.
func (w *writer) isLarge() bool {
	if w.header.Compression() == batch.None {
		return len(w.raw) > w.BatchBytes/2
	}
	return len(w.raw) >= min(wholeBytes, w.BatchBytes)
}

// merge sends consecutive records of one transaction, or of none, as one batch. Compressed records stay compressed.
func (w *writer) merge(at types.Offset) error {
	first, b := w.header, &w.builder
	b.Reset(batch.BuilderOptions{Codec: first.Compression(), BaseOffset: at, Transactional: first.IsTransactional()})
	for {
		b.AppendRecord(w.record())
		w.consume()
		if at++; w.isWhole(at) || w.at(at).Kind != writeback.Data || b.Size()+sizeOf(w.record()) > w.BatchBytes {
			break
		}
		if h := &w.header; h.IsTransactional() != first.IsTransactional() || h.IsTransactional() && h.ProducerID != first.ProducerID {
			break
		}
		isCostly := first.Compression() == batch.None || len(w.raw) >= wholeBytes // to change to the first one's codec
		if w.header.Compression() != first.Compression() && isCostly {
			break
		}
	}
	raw, err := b.Build()
	if err != nil {
		return err
	}
	return w.send(raw, first, int32(b.Count()))
}

// sizeOf is an upper bound of a record's encoded size.
func sizeOf(r *batch.Record) int {
	size := 36 + len(r.Key) + len(r.Value)
	for _, h := range r.Headers() {
		size += 10 + len(h.Key) + len(h.Value)
	}
	return size
}

func (w *writer) send(raw []byte, original batch.Header, records int32) (err error) {
	id := w.Producers.Plain()
	if original.IsTransactional() {
		if id, err = w.standIn(original.ProducerID); err != nil {
			return err
		}
	}
	return w.sendAs(id, raw, records)
}

func (w *writer) sendAs(id types.ProducerID, raw []byte, records int32) error {
	l := &w.Written
	state := l.Producers[id]
	producer := batch.Producer{ID: id, Epoch: state.Epoch, BaseSequence: state.Sequence}
	if err := w.pipe.produce(l.Next, raw, producer); err != nil {
		return err
	}
	state.Sequence, state.Complete = batch.AddSequence(state.Sequence, records), false
	l.Producers[id] = state
	l.Advance(l.Next + types.Offset(records))
	return nil
}

// standIn returns the Kafka producer of a local producer's open transaction, and begins one if needed.
func (w *writer) standIn(local types.ProducerID) (types.ProducerID, error) {
	l := &w.Written
	if id, open := l.StandIn(local); open {
		return id, nil
	}
	if err := w.pipe.wait(); err != nil {
		return 0, err
	}
	now := w.kafka.Elapsed()
	id, epoch, err := w.kafka.Begin(l)
	if err != nil {
		return 0, err
	}
	state := l.Producers[id]
	if state.Epoch != epoch {
		state.Epoch, state.Sequence = epoch, 0
	}
	l.Open[id], l.Producers[id] = local, state
	w.begunAt[id] = now
	return id, nil
}

// writeMarker ends the scanner's transaction. If its producer's next one is committed too, a filler can take the
// marker's offset, and one transaction at Kafka holds both. Only a real marker has to wait for the batches before it.
func (w *writer) writeMarker(at types.Offset) error {
	id, _ := w.Written.StandIn(w.header.ProducerID)
	withRecord := w.FillerRecords && w.isGapAhead()
	withMarker := w.Pipelined && w.fillerIsRecognized()
	hasFiller := withRecord || withMarker
	if !hasFiller || !w.mayMerge(id, at) {
		return w.end(id, w.marker.Kind)
	}
	w.inRun[id] = true
	w.Written.Skip(w.entry())
	if withRecord {
		return w.sendFillerRecords(1)
	}
	return w.fillWithMarkers(1, false)
}

// mayMerge reports whether a stand-in's transaction may stay open past the scanner's marker.
func (w *writer) mayMerge(id types.ProducerID, at types.Offset) bool {
	if w.marker.Kind != batch.Commit || w.isOverdue(id) {
		return false
	}
	needed := shortestRun
	if w.inRun[id] {
		needed = 1
	}
	return w.commitsAhead(w.header.ProducerID, needed, w.transactionLimit(at))
}

// isOverdue reports whether a stand-in's open transaction should end as soon as it can, before it times out at Kafka.
// One that an earlier writer began always should, because its age is unknown.
func (w *writer) isOverdue(id types.ProducerID) bool {
	begun, known := w.begunAt[id]
	return !known || w.kafka.Elapsed()-begun >= transactionTime
}

// fillerIsRecognized reports whether the next filler marker can encode its offset, as one that stands for a commit must.
func (w *writer) fillerIsRecognized() bool {
	id, stamp := w.Producers.Filler(w.Written.Next)
	return stamp >= w.Written.Producers[id].CoordinatorEpoch
}

// transactionLimit returns the local offset below which a transaction should end, so that it lasts seconds
// and does not time out at Kafka.
func (w *writer) transactionLimit(at types.Offset) types.Offset {
	span := types.Offset(1 << 16)
	if w.FillerRecords {
		span = 1 << 24
	}
	return min(w.log.End, (at/span+1)*span)
}

// end writes a transaction's marker, once everything before it is known to be at its offset.
func (w *writer) end(id types.ProducerID, kind batch.MarkerKind) error {
	state := w.Written.Producers[id]
	if state.Merged && kind == batch.Abort {
		return &Stop{Mismatch, fmt.Sprintf("an abort at offset %d would include committed records", w.Written.Next)}
	}
	if err := w.pipe.wait(); err != nil {
		return err
	}
	m := w.markerFor(id, state, kind)
	if err := w.kafka.End(m); err != nil {
		return err
	}
	state.CoordinatorEpoch = m.CoordinatorEpoch
	w.Written.Producers[id] = state
	w.Written.End(id)
	delete(w.inRun, id)
	w.Written.Advance(w.Written.Next + 1)
	return nil
}

// fill uses up some of the n blank offsets from a local one. It first ends the transactions of earlier writers
// whose records or marker this replica may have compacted away. Its own merged ones stay open even if they are overdue,
// because another replica may have a record at this offset, where it could not accept a commit marker.
// hasGap is false if the local log has a marker at each offset.
func (w *writer) fill(at, n types.Offset, hasGap bool) error {
	if id, ok := w.Written.StandIn(types.NoProducer); ok {
		return w.end(id, batch.Abort)
	}
	for id := range w.Written.Open {
		if w.Written.Producers[id].Complete && !w.inRun[id] {
			return w.end(id, batch.Commit)
		}
	}
	if w.Written.Next < w.Plan.Goal {
		w.BacklogGaps++
	}
	if w.FillerRecords && w.Plan.PlainFillers {
		return w.fillWithSuperseded(n)
	}
	if w.FillerRecords {
		return w.fillWithRecords(at, n, hasGap)
	}
	return w.fillWithMarkers(n, hasGap)
}

// fillWithMarkers uses up some of the next n offsets. Nothing follows the fillers of a gap until they are confirmed.
// A batch that took their offsets would pass for records that have been compacted away here, and be written again.
func (w *writer) fillWithMarkers(n types.Offset, hasGap bool) error {
	l := &w.Written
	if w.Pipelined && n <= pipelinedFillers {
		for range n {
			m := FillerMarker(l, w.Producers, l.Next)
			l.Advance(l.Next + 1)
			if err := w.pipe.marker(m); err != nil {
				return err
			}
		}
		if hasGap {
			return w.pipe.wait()
		}
		return nil
	}
	if err := w.pipe.wait(); err != nil {
		return err
	}
	filled, err := w.kafka.Fill(l, n)
	if err == nil {
		l.Advance(l.Next + filled)
	}
	return err
}

// FillerMarker returns the marker that fills an offset. If Kafka has rejected some fillers and stored a later one,
// that one's coordinator epoch is repeated until the offsets reach it, because Kafka fences lower ones.
func FillerMarker(l *writeback.LogState, p writeback.Producers, at types.Offset) batch.Marker {
	id, stamp := p.Filler(at)
	state := l.Producers[id]
	return batch.Marker{Kind: batch.Abort, ProducerID: id, ProducerEpoch: state.Epoch, CoordinatorEpoch: max(stamp, state.CoordinatorEpoch)}
}
