// Package scrub reads all of a node's replicas slowly, to find damage while other copies still exist.
//
// One goroutine makes a pass at each start, and then one a week. What it finds takes the same path as
// damage that a reader reports.
package scrub

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

const (
	// period is the time between the beginnings of two passes, and how long one takes on a large node.
	period = 7 * 24 * time.Hour
	// leastBytesPerSecond is the pace of a node with less than 5 TB.
	leastBytesPerSecond = 8 << 20
	// segmentCost limits the rate at which files are opened.
	segmentCost = 10 * time.Millisecond
	// A start and a failover come first: the pass waits for 100 seconds on a node with 50,000 replicas.
	startDelay           = time.Second
	startDelayPerReplica = 2 * time.Millisecond
	// saveEvery is the work that a restart repeats, apart from the present segment.
	saveEvery = time.Minute
)

// Replica is a partition on this node.
type Replica interface {
	Name() types.TopicPartition
	// View returns false if the log is not open.
	View() (log.View, bool)
	// Scrub verifies the segment at an offset, has its damage repaired, and returns the offset after it.
	Scrub(ctx context.Context, from types.Offset, wrap func(vfs.File) vfs.File) (types.Offset, error)
}

// Options are the dependencies of a scrub.
type Options struct {
	Replicas func() []Replica
	// FS and Dir are where the position is kept.
	FS     vfs.FS
	Dir    string
	Logger *slog.Logger
	Now    func() types.Millis
	// Completed receives the time at which the last complete pass began.
	Completed func(began types.Millis)
}

type scrubber struct {
	Options
	position
	savedAt time.Time
	// hasFile is set once the position is on disk. Short passes never write it.
	hasFile bool
}

// Run scrubs until ctx ends.
func Run(ctx context.Context, o Options) {
	s := scrubber{Options: o}
	s.position, s.hasFile = loadPosition(o.FS, o.Dir)
	if s.LastBegan > 0 {
		o.Completed(s.LastBegan)
	}
	pause := startDelay + time.Duration(len(o.Replicas()))*startDelayPerReplica
	for clock.Sleep(ctx, pause) == nil {
		began := clock.Now(ctx)
		s.pass(ctx)
		pause = max(period-clock.Since(ctx, began), 0)
	}
}

// pass verifies the replicas in the order of their names, from the saved position on.
func (s *scrubber) pass(ctx context.Context) {
	s.savedAt = clock.Now(ctx)
	if s.Began == 0 {
		s.position = position{LastBegan: s.LastBegan, Began: s.Now()}
	}
	replicas := s.Replicas()
	slices.SortFunc(replicas, func(a, b Replica) int { return compareNames(a.Name(), b.Name()) })
	var size int64
	for _, r := range replicas {
		view, _ := r.View()
		size += view.Size
	}
	reader := newReader(ctx, bytesPerSecond(size))
	for _, r := range replicas {
		switch order := compareNames(r.Name(), types.TopicPartition{Topic: s.Topic, Partition: s.Partition}); {
		case order < 0:
			continue
		case order > 0:
			s.Topic, s.Partition, s.Offset = r.Name().Topic, r.Name().Partition, 0
		}
		s.scrubReplica(ctx, r, reader)
		if ctx.Err() != nil {
			return
		}
	}
	s.position = position{LastBegan: s.Began}
	if s.hasFile {
		s.save(ctx)
	}
	s.Completed(s.LastBegan)
}

func bytesPerSecond(size int64) int64 {
	return max(leastBytesPerSecond, size/int64(period/time.Second))
}

func compareNames(a, b types.TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// scrubReplica ends at the present log end, so that a fast writer cannot hold up the pass.
func (s *scrubber) scrubReplica(ctx context.Context, r Replica, reader *reader) {
	view, open := r.View()
	if !open || view.Size == 0 {
		return
	}
	for s.Offset < view.LogEnd && reader.spend(segmentCost) == nil {
		next, err := r.Scrub(ctx, s.Offset, reader.wrap)
		if ctx.Err() != nil {
			return
		}
		isGone := errors.Is(err, log.ErrClosed) || errors.Is(err, log.ErrOutOfRange)
		if err != nil && !isGone {
			s.Logger.Warn("the scrub cannot verify a segment", "partition", r.Name().String(), "offset", int64(s.Offset), "err", err)
		}
		if next <= s.Offset {
			return
		}
		s.Offset = next
		if clock.Since(ctx, s.savedAt) >= saveEvery {
			s.save(ctx)
		}
	}
}

func (s *scrubber) save(ctx context.Context) {
	s.savedAt, s.hasFile = clock.Now(ctx), true
	if err := s.store(s.FS, s.Dir); err != nil {
		s.Logger.Debug("cannot save the position of the scrub", "err", err) // a full or failed disk is reported elsewhere
	}
}
