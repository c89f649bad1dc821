package adopter

import (
	"context"
	"time"

	"tidemark/internal/base/clock"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/txn/txnlog"
)

// markerWait is how long a coordinator is given to write the markers of a decided transaction. One that takes longer
// waits for a partition that is down.
const markerWait types.Millis = 500

// current returns the reader of the mirror's present generation, or nil, and whether it reads the source.
func (f *Follower) current() (reader *txnlog.Reader, isReading bool) {
	startID := f.link.Record().StartID
	f.mu.Lock()
	defer f.mu.Unlock()
	if g := f.generation; g != nil && g.startID == startID {
		return g.reader, f.reading
	}
	return nil, false
}

// Commits is a core.CommitLookup.
func (f *Follower) Commits(producers []types.ProducerID) core.Commits {
	reader, _ := f.current()
	if reader == nil {
		return core.Commits{}
	}
	return reader.Commits(producers)
}

// Outputs is txnlog.Reader.Outputs.
func (f *Follower) Outputs(since types.Millis, visit func(types.ProducerID, types.TopicPartition)) {
	if reader, _ := f.current(); reader != nil {
		reader.Outputs(since, visit)
	}
}

// WriteTime returns how long the source has lately taken to replicate a small write, or 0 if that is unknown.
func (f *Follower) WriteTime() time.Duration {
	reader, _ := f.current()
	if reader == nil {
		return 0
	}
	return reader.WriteTime()
}

// CatchUp reads the source's transaction states to their present end, at the leaders that respond.
func (f *Follower) CatchUp(ctx context.Context) error {
	asked := f.link.Node.Now()
	for {
		_, isReading := f.current()
		f.mu.Lock()
		isRead := f.triedAt > asked
		f.mu.Unlock()
		if isRead || !isReading {
			return nil
		}
		if err := clock.Sleep(ctx, lastReadPoll); err != nil {
			return err
		}
		clock.Signal(f.due)
	}
}

// AwaitMarkers returns once the transactions that are decided now have their markers. The source acknowledges a commit
// before it writes those. areWritten is false if it has given up on a marker.
func (f *Follower) AwaitMarkers(ctx context.Context) (areWritten bool, err error) {
	if err := f.CatchUp(ctx); err != nil {
		return false, err
	}
	decidedBy := f.link.Node.Now()
	for {
		reader, isReading := f.current()
		if !isReading {
			return true, nil
		}
		if !reader.IsCompleting(f.link.Node.Now()-markerWait, decidedBy) {
			return !reader.IsCompleting(0, decidedBy), nil
		}
		if err := f.CatchUp(ctx); err != nil {
			return false, err
		}
	}
}
