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

// Visit is one task's work on one partition, with access to both logs.
type Visit struct {
	Part
	*lane
	Ctx     context.Context
	Env     *host.Env
	View    kafkastate.View
	Bounds  *source.Bounds // nil if Kafka does not have the partition
	Result  Result
	Publish func()
	// IsTurnOver, if set, reports whether a long visit should end with logcopy.ErrTurnOver. It is then continued later.
	IsTurnOver func() bool
	// epochEnds were read for all of the task's partitions together.
	epochEnds epochEnds
	// fetchBytes is this lane's share of readBackBytes.
	fetchBytes int32
	ReadBack   readBack
	// isEarly is set for a save of the tail that is no part of a return. room then limits it.
	isEarly bool
	room    *vaultRoom
	// onlyReads is set if the task leaves Kafka's log as it is. fetchedFrom is then the offset of this visit's last
	// fetch, or nil. The lane has a copy of its batches, because a reader may change them.
	onlyReads   bool
	fetchedFrom *types.Offset
	Replica     host.Partition // nil until OpenLocal
	Marks       log.View
}

// OpenLocal returns the local log up to its end. This broker must lead it, unless the part is a follower's.
func (v *Visit) OpenLocal() (logcopy.Log, error) {
	if v.SetAside != nil {
		return v.openSetAside()
	}
	rec, _ := v.Env.Node.Image().Partition(v.ID, v.Partition)
	if rec == nil {
		return logcopy.Log{}, halts.ErrDeletedHere
	}
	p, held := v.Env.Node.Partition(v.ID, v.Partition)
	if !held || v.Follower == nil && rec.Leader != v.Env.Node.NodeID() {
		return logcopy.Log{}, errors.New("its replicas here have changed")
	}
	var err error
	if v.Follower == nil {
		ctx, cancel := context.WithTimeout(v.Ctx, servingTimeout)
		defer cancel()
		err = host.AwaitServing(ctx, p, rec.LeaderEpoch)
	}
	l := p.Log()
	if err != nil || l == nil {
		return logcopy.Log{}, fmt.Errorf("it is not being served here: %w", cmp.Or(err, log.ErrClosed))
	}
	v.Replica, v.Marks = p, l.View()
	return logcopy.Log{Start: v.Marks.LogStart, End: v.Marks.LogEnd, Index: l, Read: v.Reader(&v.localBytes)}, nil
}

// Reader returns a Read function for the open local log, which reuses a buffer.
func (v *Visit) Reader(buffer *[]byte) func(types.Offset) ([]byte, error) {
	l := v.Replica.Log()
	return func(from types.Offset) ([]byte, error) {
		if l == nil {
			return nil, log.ErrClosed
		}
		end, err := l.UndamagedEnd(from, v.Marks.LogEnd)
		if err == nil {
			*buffer, err = logread.ReadIntact(l, *buffer, from, end, readBytes)
		}
		return *buffer, cmp.Or(logcopy.StopIfDamaged(err), v.Leading())
	}
}

// Leading fails once this broker has lost the partition or the task has ended.
func (v *Visit) Leading() (err error) {
	if v.Replica != nil && v.Follower == nil {
		_, err = v.Replica.LeaderEpoch()
	}
	return cmp.Or(v.Ctx.Err(), err)
}

// KafkaLog returns a range of Kafka's log below its high watermark.
func (v *Visit) KafkaLog(start, end types.Offset) logcopy.Log {
	return logcopy.Log{Start: start, End: end, Read: func(from types.Offset) (_ []byte, err error) {
		if held := v.fetchedEarlier(from); held != nil {
			v.kafkaBytes = append(v.kafkaBytes[:0], held...)
			return v.kafkaBytes, v.Ctx.Err()
		}
		v.kafkaBytes, err = v.ReadBack.read(v.FetchToward(end), v.kafkaBytes, from)
		if err == nil && v.onlyReads && len(v.kafkaBytes) <= readBytes {
			v.fetchedFrom = &from
			v.fetched = append(v.fetched[:0], v.kafkaBytes...)
		}
		return v.kafkaBytes, err
	}}
}

// fetchedEarlier returns the batches from an offset on if the last fetch has brought them, or nil. A survey and a save
// pass over a tail several times.
func (v *Visit) fetchedEarlier(from types.Offset) []byte {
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

// FetchToward returns a fetchFunc, which may run concurrently with the visit's other work. Its result is empty only if
// Kafka's log has a gap up to the end, and so never if that is types.NoOffset.
func (v *Visit) FetchToward(end types.Offset) fetchFunc {
	return func(buffer []byte, from types.Offset) ([]byte, error) {
		read, err := v.readRange(from, end, buffer)
		return read.Batches, err
	}
}

// requireGap fails unless Kafka has returned nothing for a range because its log has nothing there.
func (v *Visit) requireGap(from, end types.Offset) error {
	read, err := v.readRange(from, end, nil)
	if len(read.Below(end)) > 0 {
		return fmt.Errorf("no records came from Kafka for offset %d", from)
	}
	return err
}

func (v *Visit) readRange(from, end types.Offset, buffer []byte) (source.RangeRead, error) {
	return v.ReadReplica(v.View.Leader(v.TopicPartition), from, end, buffer)
}

func (v *Visit) ReadReplica(broker types.BrokerID, from, end types.Offset, buffer []byte) (source.RangeRead, error) {
	ask := source.FetchPartition{
		TopicPartition: v.TopicPartition, TopicID: v.View.Topics[v.Topic].ID, Offset: from,
		CurrentEpoch: types.NoLeaderEpoch, LastEpoch: types.NoLeaderEpoch, MaxBytes: max(readBytes, v.fetchBytes),
	}
	return source.ReadRange(v.Ctx, v.Client, broker, ask, end, buffer)
}

// SettledLog returns all of Kafka's log, unless a write is still being replicated.
func (v *Visit) SettledLog() (logcopy.Log, error) {
	b := v.Bounds
	if b.Err == nil && b.High != b.End {
		return logcopy.Log{}, fmt.Errorf("offsets %d to %d are not yet replicated at Kafka", b.High, b.End-1)
	}
	return v.KafkaLog(b.Start, b.End), b.Err
}
