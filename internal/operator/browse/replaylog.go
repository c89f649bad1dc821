package browse

import (
	"context"
	"fmt"
	"time"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/partition"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

const (
	replayTimeout = 30 * time.Second
	// replayVersion is the Produce version whose rules apply to replayed batches.
	replayVersion = 9
)

// ReplayLog is a replay.Log for one leader epoch of a local partition.
type ReplayLog struct {
	partition *partition.Partition
	epoch     types.LeaderEpoch
	view      log.View
}

// OpenReplayLog returns a partition that the node leads and that clients may write to.
func OpenReplayLog(node Node, tp types.TopicPartition) (*ReplayLog, error) {
	image := node.Image()
	t, known := image.TopicByName(tp.Topic)
	p, held := node.PartitionByName(tp.Topic, tp.Partition)
	if !known || !held {
		return nil, fmt.Errorf("%s is %w on this node: try again", tp, ErrUnavailable)
	}
	if rec, _ := image.Partition(t.ID, tp.Partition); t.Record.Internal || rec == nil || !rec.Writable {
		return nil, fmt.Errorf("%s is %w for writes, because it is mirrored or internal: replay into another topic, or fail over first", tp, ErrUnavailable)
	}
	epoch, err := p.LeaderEpoch()
	view, open := p.View()
	if err != nil || !open {
		return nil, fmt.Errorf("%s is %w while its leader changes: try again", tp, ErrUnavailable)
	}
	return &ReplayLog{partition: p, epoch: epoch, view: view}, nil
}

// TopicID identifies the topic.
func (l *ReplayLog) TopicID() types.TopicID { return l.partition.TopicID() }

// Bounds returns the present offsets, or the last ones if the log has been closed.
func (l *ReplayLog) Bounds() (start, committed, end types.Offset) {
	if view, open := l.partition.View(); open {
		l.view = view
	}
	return l.view.LogStart, l.view.HighWatermark, l.view.LogEnd
}

// Read implements replay.Log.
func (l *ReplayLog) Read(from, to types.Offset) ([]byte, error) {
	return logread.Read(l.partition.Log(), from, to, logread.ScanBytes)
}

// FirstAt implements replay.Log.
func (l *ReplayLog) FirstAt(ts types.Millis) (types.Offset, error) {
	first, found, err := l.partition.Log().OffsetForTimestamp(ts, l.view.LogEnd)
	if !found {
		return l.view.LogEnd, err
	}
	return first.Offset, err
}

// Append implements replay.Log.
func (l *ReplayLog) Append(ctx context.Context, raw []byte) (types.Offset, error) {
	result, err := l.partition.Append(ctx, raw, api.AppendRequest{Acks: -1, Timeout: replayTimeout, LeaderEpoch: l.epoch, RequestVersion: replayVersion})
	return result.BaseOffset, err
}
