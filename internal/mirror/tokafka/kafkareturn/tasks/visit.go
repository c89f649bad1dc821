package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

const (
	readBytes = 1 << 20
	// readBackBytes is what a driver's task fetches in one round trip, if it has few partitions.
	readBackBytes  = 8 << 20
	servingTimeout = 2 * time.Second
)

// visit is one task's work on one partition, with access to both logs.
type visit struct {
	Part
	*lane
	ctx     context.Context
	env     *host.Env
	view    kafkastate.View
	bounds  *source.Bounds // nil if Kafka does not have the partition
	result  Result
	publish func()
	// epochEnds were read for all of the task's partitions together.
	epochEnds epochEnds
	// fetchBytes is this lane's share of readBackBytes.
	fetchBytes int32
	readBack   readBack
	// onlyReads is set if the task leaves Kafka's log as it is. fetchedFrom is then the offset of this visit's last
	// fetch, or nil. The lane has a copy of its batches, because a reader may change them.
	onlyReads   bool
	fetchedFrom *types.Offset
	partition   host.Partition // nil until openLocal
	marks       log.View
}

// openLocal returns the local log up to its end. This broker must lead it, unless the part is a follower's.
func (v *visit) openLocal() (logcopy.Log, error) {
	if v.SetAside != nil {
		return v.openSetAside()
	}
	rec, _ := v.env.Node.Image().Partition(v.ID, v.Partition)
	if rec == nil {
		return logcopy.Log{}, halts.ErrDeletedHere
	}
	p, held := v.env.Node.Partition(v.ID, v.Partition)
	if !held || v.Follower == nil && rec.Leader != v.env.Node.NodeID() {
		return logcopy.Log{}, errors.New("its replicas here have changed")
	}
	var err error
	if v.Follower == nil {
		ctx, cancel := context.WithTimeout(v.ctx, servingTimeout)
		defer cancel()
		err = host.AwaitServing(ctx, p, rec.LeaderEpoch)
	}
	l := p.Log()
	if err != nil || l == nil {
		return logcopy.Log{}, fmt.Errorf("it is not being served here: %w", cmp.Or(err, log.ErrClosed))
	}
	v.partition, v.marks = p, l.View()
	return logcopy.Log{Start: v.marks.LogStart, End: v.marks.LogEnd, Index: l, Read: v.reader(&v.localBytes)}, nil
}

// reader returns a Read function for the open local log, which reuses a buffer.
func (v *visit) reader(buffer *[]byte) func(types.Offset) ([]byte, error) {
	l := v.partition.Log()
	return func(from types.Offset) ([]byte, error) {
		if l == nil {
			return nil, log.ErrClosed
		}
		end, err := l.UndamagedEnd(from, v.marks.LogEnd)
		if err == nil {
			*buffer, err = logread.ReadIntact(l, *buffer, from, end, readBytes)
		}
		return *buffer, cmp.Or(logcopy.StopIfDamaged(err), v.leading())
	}
}

// leading fails once this broker has lost the partition or the task has ended.
func (v *visit) leading() (err error) {
	if v.partition != nil && v.Follower == nil {
		_, err = v.partition.LeaderEpoch()
	}
	return cmp.Or(v.ctx.Err(), err)
}

// kafkaLog returns a range of Kafka's log below its high watermark.
func (v *visit) kafkaLog(start, end types.Offset) logcopy.Log {
	return logcopy.Log{Start: start, End: end, Read: func(from types.Offset) (_ []byte, err error) {
		if held := v.fetchedEarlier(from); held != nil {
			v.kafkaBytes = append(v.kafkaBytes[:0], held...)
			return v.kafkaBytes, v.ctx.Err()
		}
		v.kafkaBytes, err = v.readBack.read(v.fetchToward(end), v.kafkaBytes, from)
		if err == nil && v.onlyReads && len(v.kafkaBytes) <= readBytes {
			v.fetchedFrom = &from
			v.fetched = append(v.fetched[:0], v.kafkaBytes...)
		}
		return v.kafkaBytes, err
	}}
}

// fetchedEarlier returns the batches from an offset on if the last fetch has brought them, or nil. A survey and a save
// pass over a tail several times.
func (v *visit) fetchedEarlier(from types.Offset) []byte {
	if v.fetchedFrom == nil || from < *v.fetchedFrom {
		return nil
	}
	rest := v.fetched
	for it := batch.Iterate(rest); it.Next(); rest = rest[len(it.Raw):] {
		if it.Header.NextOffset() > from {
			return rest
		}
	}
	return nil
}

// fetchToward returns a fetchFunc, which may run concurrently with the visit's other work. Its result is empty only if
// Kafka's log has a gap up to the end, and so never if that is types.NoOffset.
func (v *visit) fetchToward(end types.Offset) fetchFunc {
	return func(buffer []byte, from types.Offset) ([]byte, error) {
		read, err := v.readRange(from, end, buffer)
		return read.Batches, err
	}
}

// requireGap fails unless Kafka has returned nothing for a range because its log has nothing there.
func (v *visit) requireGap(from, end types.Offset) error {
	read, err := v.readRange(from, end, nil)
	if len(read.Below(end)) > 0 {
		return fmt.Errorf("no records came from Kafka for offset %d", from)
	}
	return err
}

func (v *visit) readRange(from, end types.Offset, buffer []byte) (source.RangeRead, error) {
	return v.readReplica(v.view.Leader(v.TopicPartition), from, end, buffer)
}

func (v *visit) readReplica(broker types.BrokerID, from, end types.Offset, buffer []byte) (source.RangeRead, error) {
	ask := source.FetchPartition{
		TopicPartition: v.TopicPartition, TopicID: v.view.Topics[v.Topic].ID, Offset: from,
		CurrentEpoch: types.NoLeaderEpoch, LastEpoch: types.NoLeaderEpoch, MaxBytes: max(readBytes, v.fetchBytes),
	}
	return source.ReadRange(v.ctx, v.client, broker, ask, end, buffer)
}

// settledLog returns all of Kafka's log, unless a write is still being replicated.
func (v *visit) settledLog() (logcopy.Log, error) {
	b := v.bounds
	if b.Err == nil && b.High != b.End {
		return logcopy.Log{}, fmt.Errorf("offsets %d to %d are not yet replicated at Kafka", b.High, b.End-1)
	}
	return v.kafkaLog(b.Start, b.End), b.Err
}
