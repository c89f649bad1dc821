package copytasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

// timedBytes bounds a write whose time says how long Kafka takes to replicate, rather than how fast the network is.
const timedBytes = 16 << 10

// target implements logcopy.Kafka.
type target struct {
	*tasks.Visit
	ret       *meta.Return
	producers writeback.Producers
	// standIns are used unless ret.Direct is set. The last one is not initialized.
	standIns []*source.Transactor
	began    bool
	created  time.Time

	stream *source.Stream
	// markersInFlight is set if the stream has sent a marker since its last Wait.
	markersInFlight bool
	// sent counts the batches, and firstSentAt is set while a small first one is in flight.
	sent        int
	firstSentAt time.Time
}

func newTarget(v *tasks.Visit, ret *meta.Return, producers writeback.Producers) *target {
	stream := v.Client.Stream(v.Ctx, v.View.Leader(v.TopicPartition), v.TopicPartition)
	return &target{Visit: v, ret: ret, producers: producers, stream: stream, created: clock.Now(v.Ctx)}
}

func (t *target) Elapsed() time.Duration { return clock.Since(t.Ctx, t.created) }

func (t *target) leader() types.BrokerID { return t.View.Leader(t.TopicPartition) }

func (t *target) Log() (logcopy.Log, error) {
	t.Bounds = t.Client.Bounds(t.Ctx, t.leader(), []types.TopicPartition{t.TopicPartition})[t.TopicPartition]
	return t.SettledLog()
}

func (t *target) Send(raw []byte, at types.Offset) error {
	h, err := batch.ParseHeader(raw)
	if err = cmp.Or(err, t.Leading()); err != nil {
		return err
	}
	name := ""
	if h.IsTransactional() && t.ret.Direct {
		name = planrecord.TransactionalPrefix + t.ret.ID // only authorized, never initialized
	} else if h.IsTransactional() {
		s, err := t.standIn(h.ProducerID)
		if s == nil {
			return cmp.Or(err, errStandInLost)
		}
		name = s.Name
	}
	if !t.markersInFlight {
		if err := t.ReadBack.Advance(t.FetchToward(types.NoOffset), t.stream.Stored); err != nil {
			return err
		}
	}
	t.ReadBack.Unverified += len(raw)
	err = t.stream.Produce(name, raw, at)
	t.sent++
	if t.sent == 1 && len(raw) <= timedBytes {
		t.firstSentAt = clock.Now(t.Ctx)
	}
	return err
}

func (t *target) SendMarker(m batch.Marker) error {
	if err := t.Leading(); err != nil {
		return err
	}
	t.markersInFlight = true
	return t.stream.AppendMarker(m)
}

func (t *target) Wait() error {
	err := t.stream.Wait()
	if err == nil && t.sent == 1 && !t.firstSentAt.IsZero() {
		t.Result.WriteTime = max(1, clock.Since(t.Ctx, t.firstSentAt)-t.Client.RoundTrip(t.leader()))
	}
	t.firstSentAt = time.Time{}
	if err != nil && t.markersInFlight {
		t.awaitLateMarkers(err, math.MaxInt64)
	}
	t.markersInFlight = false
	return err
}

// awaitLateMarkers follows a failure after which Kafka may still append markers, up to an offset.
func (t *target) awaitLateMarkers(failure error, end types.Offset) {
	var quiet time.Duration
	if errors.Is(failure, source.ErrTimeout) { // a stalled disk can hold the request up for long
		quiet = t.Client.Config().RequestTimeout
	}
	awaitStill(t.Ctx, end, quiet, func() *source.Bounds {
		return t.Client.Bounds(t.Ctx, t.leader(), []types.TopicPartition{t.TopicPartition})[t.TopicPartition]
	})
}

func (t *target) DeleteBefore(o types.Offset) error {
	err := t.Client.DeleteRecords(t.Ctx, t.leader(), t.TopicPartition, o)
	if t.ret.IsUndoing() && source.CodeOf(err) == errcode.PolicyViolation { // after padExposed, only a new topic can be padded
		return &logcopy.Stop{Reason: logcopy.Interference, Detail: "cannot delete the padding under the topic's cleanup.policy: " + err.Error()}
	}
	return err
}

func (t *target) Owns(id types.ProducerID) (bool, error) {
	if owned := t.producers.Owns(id); owned || t.ret.Direct || id < 0 {
		return owned, nil
	}
	s, err := t.standIn(id)
	return s != nil, err
}

func (t *target) Begin(l *writeback.LogState) (types.ProducerID, int16, error) {
	if !t.ret.Direct {
		return t.beginCoordinated(l)
	}
	id, epoch := l.NextProducer(t.producers)
	return id, epoch, nil
}

func (t *target) End(m batch.Marker) error {
	if !t.ret.Direct {
		return t.endCoordinated(m.ProducerID, m.Kind == batch.Commit)
	}
	return t.appendMarkers([]batch.Marker{m})
}

func (t *target) Fill(l *writeback.LogState, n types.Offset) (types.Offset, error) {
	if !t.ret.Markers { // an empty transaction leaves one marker
		id, _, err := t.beginCoordinated(l)
		if err != nil {
			return 0, err
		}
		return 1, t.endCoordinated(id, false)
	}
	at := l.Next
	markers := make([]batch.Marker, min(n, writeback.FillersPerRequest))
	for i := range markers {
		markers[i] = logcopy.FillerMarker(l, t.producers, at+types.Offset(i))
	}
	err := t.appendMarkers(markers)
	if err != nil && len(markers) > 1 {
		t.awaitLateMarkers(err, at+types.Offset(len(markers)))
	}
	if err != nil || len(markers) == 1 {
		return 1, err
	}
	// The response has one code for all markers of a producer, so a failure can hide behind a success.
	return types.Offset(len(markers)), t.expectHighWatermark(at + types.Offset(len(markers)))
}

// expectHighWatermark takes one round trip, where expectEnd takes four. Every write must have been acknowledged.
func (t *target) expectHighWatermark(at types.Offset) error {
	query := source.OffsetQuery{
		TopicPartition: t.TopicPartition, CurrentEpoch: types.NoLeaderEpoch, Timestamp: source.Latest,
	}
	responses, err := t.Client.ListOffsets(t.Ctx, t.leader(), []source.OffsetQuery{query})
	got := responses[t.TopicPartition]
	if err == nil && got.Offset != at {
		err = fmt.Errorf("the log at Kafka ends at offset %d instead of %d", got.Offset, at)
	}
	return cmp.Or(source.Rejection("ListOffsets", got.Code, nil), err)
}

// awaitStill waits until a log reaches end, has not grown for quiet, or stays unreadable. Kafka appends a request's
// markers one by one, also after the client has timed out, and those of a retry would be added to them.
func awaitStill(ctx context.Context, end types.Offset, quiet time.Duration, read func() *source.Bounds) {
	const maxFailures = 3
	grewAt := clock.Now(ctx)
	for previous, failures := types.NoOffset, 0; ; {
		switch now := read(); {
		case now.Err != nil:
			failures++
		case now.End >= end:
			return
		case now.End > previous:
			previous, grewAt = now.End, clock.Now(ctx)
		case clock.Since(ctx, grewAt) >= quiet:
			return
		}
		if failures == maxFailures || !host.Sleep(ctx, 2*halts.RetryPause) {
			return
		}
	}
}

func (t *target) appendMarkers(markers []batch.Marker) error {
	if err := t.Leading(); err != nil {
		return err
	}
	return t.Client.AppendMarkers(t.Ctx, t.leader(), t.TopicPartition, markers)
}
