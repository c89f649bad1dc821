package api

import (
	"context"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
)

// MarkerTimeout bounds the wait until a marker is replicated; it is in the log then,
// and a second one does no harm.
const MarkerTimeout = 10 * time.Second

// offsetsTopic is where consumer groups are kept: a marker there is the group
// coordinator's to write, in turn with its other records.
const offsetsTopic = "__consumer_offsets"

// MarkerWriter writes markers into partitions that this broker leads.
type MarkerWriter struct {
	Image      func() *meta.Image
	Partitions Partitions
	Groups     Groups
	Now        func() types.Millis
}

// Write writes one marker, and waits until it is replicated. Codes: those of
// Partition.Append; INVALID_PRODUCER_EPOCH and TRANSACTION_COORDINATOR_FENCED if
// later ones are there already.
func (w MarkerWriter) Write(ctx context.Context, m TxnMarker, tp types.TopicPartition) wire.ErrCode {
	return w.write(ctx, m, tp, nil)
}

// markerJob is a marker for one partition.
type markerJob struct {
	marker TxnMarker
	tp     types.TopicPartition
}

// writeAll writes markers, and waits for their replication together. As in Kafka, a producer's markers
// reach a partition in the given order. Otherwise a later one could fence an earlier one.
func (w MarkerWriter) writeAll(ctx context.Context, jobs []markerJob) []wire.ErrCode {
	type producerLog struct {
		producer types.ProducerID
		tp       types.TopicPartition
	}
	// Job i waits for before[i], and closes after[i]. Both are nil for a producer's only marker in a partition.
	before := make([]chan struct{}, len(jobs))
	after := make([]chan struct{}, len(jobs))
	latest := make(map[producerLog]int, len(jobs))
	for i, job := range jobs {
		key := producerLog{job.marker.ProducerID, job.tp}
		if previous, found := latest[key]; found {
			before[i] = make(chan struct{})
			after[previous] = before[i]
		}
		latest[key] = i
	}
	codes := make([]wire.ErrCode, len(jobs))
	each(ctx, len(jobs), appendAllMax, func(i int) {
		var release func()
		if after[i] != nil {
			release = sync.OnceFunc(func() { close(after[i]) })
			defer release()
		}
		if before[i] != nil {
			_, _ = clock.Wait(ctx, clock.Forever, before[i])
			if ctx.Err() != nil {
				codes[i] = wire.ErrRequestTimedOut
				return
			}
		}
		codes[i] = w.write(ctx, jobs[i].marker, jobs[i].tp, release)
	})
	return codes
}

// write is Write with AppendRequest.Appended.
func (w MarkerWriter) write(ctx context.Context, m TxnMarker, tp types.TopicPartition, appended func()) wire.ErrCode {
	t, ok := w.Image().TopicByName(tp.Topic)
	if !ok {
		return wire.ErrUnknownTopicOrPartition
	}
	if tp.Topic == offsetsTopic {
		return w.Groups.EndTxn(ctx, tp.Partition, m)
	}
	p, err := w.Partitions.Get(t.Record.ID, tp.Partition)
	if err != nil {
		return CodeOf(err)
	}
	_, err = p.Append(ctx, m.Batch(w.Now()), AppendRequest{Acks: -1, Timeout: MarkerTimeout, LeaderEpoch: types.NoLeaderEpoch,
		Origin: OriginCoordinator, BumpedMarker: m.Bumped, Appended: appended})
	return CodeOf(err)
}

// Batch is the marker as a log keeps it.
func (m TxnMarker) Batch(now types.Millis) []byte {
	kind := batch.Abort
	if m.Commit {
		kind = batch.Commit
	}
	return batch.NewMarker(kind, m.ProducerID, m.Epoch, m.CoordinatorEpoch, now)
}
