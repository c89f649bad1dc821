package logcopy

import (
	"tidemark/internal/batch"
	"tidemark/internal/core/types"
	"tidemark/internal/core/writeback"
)

// wholeBytes is the size from which a batch is sent as it is. Smaller ones are merged, because
// a partition takes one batch per round trip.
const wholeBytes = 64 << 10

// Write copies the local log up to local.End, below which every transaction must be decided.
func (c *Copy) Write(k Appender, local Log) error {
	return c.writeWhile(k, local, func() bool { return true })
}

func (c *Copy) writeWhile(k Appender, local Log, more func() bool) error {
	shift := c.Plan.Map.Shift()
	w := writer{Copy: c, kafka: k, scanner: scan(local, c.Written.Next-shift)}
	for c.Written.Next-shift < local.End && more() {
		if err := w.step(c.Written.Next - shift); err != nil {
			c.inStep = false
			return err
		}
		c.Progress()
	}
	return nil
}

type writer struct {
	*Copy
	*scanner
	kafka   Appender
	builder batch.Builder
}

// step writes what belongs at a local offset: a batch, a marker or fillers.
func (w *writer) step(at types.Offset) error {
	if w.isWhole(at) {
		w.pos = w.header.NextOffset()
		return w.send(w.raw, w.header, w.header.RecordsCount)
	}
	for w.next() && w.Written.IsBlank(w.entry()) {
		w.consume()
	}
	next := w.log.End
	if w.next() {
		next = w.offset()
	}
	switch {
	case w.err != nil:
		return w.err
	case next > at:
		return w.fill(next - at)
	case w.header.IsControl():
		id, _ := w.Written.StandIn(w.header.ProducerID)
		w.consume()
		return w.end(id, w.marker.Kind)
	}
	return w.merge(at)
}

// isWhole reports whether a large batch starts at an offset and Kafka would store it unchanged.
func (w *writer) isWhole(at types.Offset) bool {
	h := &w.header
	return w.batch() && h.BaseOffset == at && w.pos <= at && h.NextOffset() <= w.log.End && len(w.raw) >= min(wholeBytes, w.BatchBytes) &&
		h.RecordsCount == h.LastOffsetDelta+1 && !h.IsControl() && !h.IsLogAppendTime() && !h.HasDeleteHorizon()
}

// merge sends consecutive records of one transaction, or of none, as one batch.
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
	l, id := &w.Written, w.Producers.Plain()
	if original.IsTransactional() {
		if id, err = w.standIn(original.ProducerID); err != nil {
			return err
		}
	}
	state := l.Producers[id]
	if err := produceAt(w.kafka, l.Next, raw, batch.Producer{ID: id, Epoch: state.Epoch, BaseSequence: state.Sequence}); err != nil {
		return err
	}
	state.Sequence = batch.AddSequence(state.Sequence, records)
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
	id, epoch, err := w.kafka.Begin(l)
	if err != nil {
		return 0, err
	}
	state := l.Producers[id]
	if state.Epoch != epoch {
		state.Epoch, state.Sequence = epoch, 0
	}
	l.Open[id], l.Producers[id] = local, state
	return id, nil
}

func (w *writer) end(id types.ProducerID, kind batch.MarkerKind) error {
	state := w.Written.Producers[id]
	m := w.markerFor(id, state, kind)
	if err := w.kafka.End(m); err != nil {
		return err
	}
	state.CoordinatorEpoch = m.CoordinatorEpoch
	w.Written.Producers[id] = state
	delete(w.Written.Open, id)
	w.Written.Advance(w.Written.Next + 1)
	return nil
}

// fill uses up some of n blank offsets, first by aborting transactions whose records are gone here.
func (w *writer) fill(n types.Offset) error {
	if id, ok := w.Written.StandIn(types.NoProducer); ok {
		return w.end(id, batch.Abort)
	}
	filled, err := w.kafka.Fill(&w.Written, n)
	if err == nil {
		w.Written.Advance(w.Written.Next + filled)
	}
	return err
}
