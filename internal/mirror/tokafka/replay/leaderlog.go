package replay

import (
	"context"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// Partition is a replica on this node (hosted.Partition).
type Partition interface {
	Log() *log.Log
	Replay(ctx context.Context, raw []byte, epoch types.LeaderEpoch, check func() error) (types.Offset, error)
}

// leaderLog is a Log for one leader epoch of a partition.
type leaderLog struct {
	partition Partition
	log       *log.Log
	epoch     types.LeaderEpoch
}

// LogOf returns the Log of a partition that this node leads in an epoch. Appends fail once that has ended.
func LogOf(p Partition, epoch types.LeaderEpoch) (Log, error) {
	l := p.Log()
	if l == nil {
		return nil, log.ErrClosed
	}
	return leaderLog{partition: p, log: l, epoch: epoch}, nil
}

// replicaLog is a Log that is only read, on any in-sync replica. A follower learns late what has been committed, so all
// of its records count.
type replicaLog struct{ leaderLog }

// ReplicaOf returns a Log for Request.LocalSibling, or nil if the partition's log is closed.
func ReplicaOf(p Partition) Log {
	l := p.Log()
	if l == nil {
		return nil
	}
	return replicaLog{leaderLog{partition: p, log: l, epoch: types.NoLeaderEpoch}}
}

func (l replicaLog) Bounds() (start, committed, end types.Offset) {
	start, _, end = l.leaderLog.Bounds()
	return start, end, end
}

func (l leaderLog) Bounds() (start, committed, end types.Offset) {
	view := l.log.View()
	return view.LogStart, view.HighWatermark, view.LogEnd
}

func (l leaderLog) Read(from, to types.Offset) ([]byte, error) {
	return logread.Read(l.log, from, to, logread.ScanBytes)
}

func (l leaderLog) FirstAt(ts types.Millis) (types.Offset, error) {
	end := l.log.View().LogEnd
	first, found, err := l.log.OffsetForTimestamp(ts, end)
	if !found {
		return end, err
	}
	return first.Offset, err
}

func (l leaderLog) Append(ctx context.Context, raw []byte, check func() error) (types.Offset, error) {
	return l.partition.Replay(ctx, raw, l.epoch, check)
}
