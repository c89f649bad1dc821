package logcopy

import (
	"time"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// MergedBytes bounds a batch that is merged from smaller ones.
const MergedBytes = 512 << 10

// MeasureWork counts what it takes to copy a log from an offset on.
func MeasureWork(local Log, from types.Offset, batchBytes int) (writeback.Work, error) {
	var f writeback.Forecast
	err := rehearse(local, Outlook{From: from, BatchBytes: batchBytes}, &f)
	return f.Work, err
}

// rehearse runs the writer against a Kafka that only measures.
func rehearse(local Log, o Outlook, f *writeback.Forecast) error {
	k := &rehearsal{Forecast: f, keys: o.Kafka.Compact}
	c := Copy{BatchBytes: o.BatchBytes, Pipelined: true, Written: writeback.NewLogState(o.From), Progress: func() {}}
	if err := c.Write(k, local.below(f.Kept)); err != nil {
		return err
	}
	f.Bytes, f.Fillers = 0, 0
	return c.Write(k, local)
}

// rehearsal is an Appender that adds what it is given to a forecast.
type rehearsal struct {
	*writeback.Forecast
	keys     bool
	inFlight bool
	last     batch.Header
	scratch  batch.Scratch
}

func (k *rehearsal) Send(raw []byte, _ types.Offset) error {
	h, err := batch.ParseHeader(raw)
	isGuard := h.ProducerID == k.last.ProducerID && k.last.IsTransactional() && !h.IsTransactional()
	if err != nil || isGuard {
		return err
	}
	size := int64(len(raw))
	k.last, k.inFlight = h, true
	k.Bytes, k.LargestBatch = k.Bytes+size, max(k.LargestBatch, size)
	k.Work.Bytes += size
	k.Work.Batches++
	if !k.keys {
		return nil
	}
	it := batch.Records(raw, &k.scratch)
	for it.Next() {
		if it.Record.Key == nil {
			k.Keyless++
		}
	}
	return it.Err()
}

func (k *rehearsal) SendMarker(batch.Marker) error {
	k.inFlight = true
	k.Work.Markers++
	k.addFillers(1)
	return nil
}

func (k *rehearsal) Wait() error {
	if k.inFlight {
		k.Work.Waits++
	}
	k.inFlight = false
	return nil
}

func (k *rehearsal) Begin(l *writeback.LogState) (types.ProducerID, int16, error) {
	id, epoch := l.NextProducer(0)
	return id, epoch, nil
}

func (k *rehearsal) End(batch.Marker) error {
	k.Bytes += markerBytes
	k.Work.Transactions++
	return nil
}

func (k *rehearsal) Fill(_ *writeback.LogState, n types.Offset) (types.Offset, error) {
	k.Work.Gaps++
	k.Work.GapOffsets += int64(n)
	k.addFillers(int64(n))
	return n, nil
}

// Elapsed estimates the time at a Kafka that is 80 ms away and has the default socket buffers.
func (k *rehearsal) Elapsed() time.Duration {
	const roundTrip, roundTripBytes = 80 * time.Millisecond, 100 << 10
	roundTrips := k.Work.Waits + 2*k.Work.Gaps + k.Work.Transactions + k.Work.Bytes/roundTripBytes
	return time.Duration(roundTrips)*roundTrip + time.Duration(k.Work.Batches)*time.Millisecond
}

func (k *rehearsal) addFillers(n int64) {
	k.Bytes, k.Fillers = k.Bytes+n*markerBytes, k.Fillers+n*markerBytes
}
