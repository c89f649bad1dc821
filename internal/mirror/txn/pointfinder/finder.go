// Package pointfinder finds the consistent points that the history and the archive store. It applies the rule of a
// consistent failover, to each mirror and to the topics that clients write to here. Each node finds its own points.
package pointfinder

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/txn/offsetlog"
)

const (
	// The time between two searches grows by one history interval for each partitionsPerInterval, or for each
	// workPerInterval that the last search took. Both are multiplied by the nodes, because all of them search.
	partitionsPerInterval = 10_000
	workPerInterval       = 100 * time.Millisecond
	maxIntervals          = 60

	// A caller that needs a recent point waits for awaitLimit, with a search every awaitPause.
	awaitLimit = 2 * time.Second
	awaitPause = 100 * time.Millisecond
)

// Node is the broker that the finder runs on.
type Node interface {
	Image() *meta.Image
	Now() types.Millis
}

// History stores the points of the mirrors that have one.
type History interface {
	IsOn(mirror string) bool
	SeePoint(mirror string, p restorepoint.Point)
}

// Deps is all that the finder uses.
type Deps struct {
	Node    Node
	Peers   *peer.Router
	History History
	Config  *config.Broker
	Logger  *slog.Logger
	LedHere func(*meta.Image, func(*meta.Topic, *meta.Partition) bool) []host.LedPartition
	// Copiers and Source return nil for a mirror that does not run here.
	Copiers func(mirror string) *copier.Set
	Source  func(mirror string) (reader *offsetlog.Reader, hasGroup func(string) bool)
	// Undiscovered is exactlyonce.History.Undiscovered.
	Undiscovered func(mirror string) []core.TxnFacts
}

// Finder has one node's newest points. It is safe for concurrent use.
type Finder struct {
	d   Deps
	own atomic.Pointer[offsetlog.Reader]
	// stalls has a string for each mirror whose points have stopped.
	stalls sync.Map

	mu      sync.Mutex // guards mirrors, and is held during a search
	mirrors map[string]progress
}

type progress struct {
	point restorepoint.Point
	// startID is the mirror's generation, to which the point belongs.
	startID string
	due     time.Time
	// reach is that of the last search, and searched that of the last successful one, whose high watermarks were ends.
	reach, searched txnhistory.Reach
	// since is the time of the first sample that a search has seen.
	since types.Millis
	ends  map[types.TopicPartition]types.Offset
	// missed is the time that the last Await gave up on.
	missed types.Millis
}

// New returns a finder and registers its operation with d.Peers.
func New(d Deps) *Finder {
	f := &Finder{d: d, mirrors: map[string]progress{}}
	operation.Handle(d.Peers, f.answerHere)
	return f
}

func (f *Finder) interval() time.Duration {
	return time.Duration(f.d.Config.Mirror.HistoryIntervalMs) * time.Millisecond
}

func (f *Finder) sleep(ctx context.Context) bool { return host.Sleep(ctx, f.interval()) }

// Run gives the history a point of each running mirror at intervals, until ctx ends.
func (f *Finder) Run(ctx context.Context) {
	for f.sleep(ctx) {
		image := f.d.Node.Image()
		f.mu.Lock()
		maps.DeleteFunc(f.mirrors, func(name string, _ progress) bool {
			_, exists := image.Mirror(name)
			gone := !exists && name != restorepoint.Own
			if gone {
				f.stalls.Delete(name)
			}
			return gone
		})
		for e := range image.Mirrors() {
			wanted := e.Record.Want == meta.WantRunning && f.d.History.IsOn(e.ID)
			if wanted && !clock.Now(ctx).Before(f.mirrors[e.ID].due) {
				f.refresh(ctx, e.ID)
			}
		}
		f.mu.Unlock()
	}
}

// refresh searches once. The caller holds mu.
func (f *Finder) refresh(ctx context.Context, mirror string) progress {
	s := search{Finder: f, mirror: mirror, image: f.d.Node.Image(), reader: f.own.Load(), hasGroup: func(string) bool {
		return true
	}}
	at, began := f.mirrors[mirror], clock.Now(ctx)
	if mirror != restorepoint.Own {
		s.reader, s.hasGroup = f.d.Source(mirror)
	}
	if e, exists := s.image.Mirror(mirror); exists && e.Record.StartID != at.startID {
		at = progress{startID: e.Record.StartID}
	}
	s.partitions = partitionsOf(s.image, mirror)
	var err error
	if len(s.partitions) == 0 {
		at = progress{}
	} else {
		err = s.update(ctx, &at)
	}
	if err != nil {
		f.d.Logger.Debug("cannot find a consistent restore point", "mirror", mirror, "err", err)
	}
	f.noteStall(mirror, &at, err)
	nodes := 0
	for range s.image.Brokers() {
		nodes++
	}
	intervals := max(nodes*len(s.partitions)/partitionsPerInterval,
		int(time.Duration(nodes)*clock.Since(ctx, began)/workPerInterval))
	at.due = clock.Now(ctx).Add(time.Duration(min(intervals, maxIntervals)) * f.interval())
	f.mirrors[mirror] = at
	f.d.History.SeePoint(mirror, at.point)
	return at
}

func (f *Finder) isTransactional(mirror string) bool {
	if mirror == restorepoint.Own {
		return hasTransactions(f.d.Node.Image())
	}
	reader, _ := f.d.Source(mirror)
	return isSampled(reader)
}

// Await returns a new point. It waits briefly for one that has all records up to a time, and all transactions up to
// now. It does not wait again while the source is away.
func (f *Finder) Await(ctx context.Context, mirror string, since types.Millis) restorepoint.Point {
	transactional := f.isTransactional(mirror)
	if transactional {
		since = f.d.Node.Now()
	} else if mirror == restorepoint.Own {
		return restorepoint.Point{Times: restorepoint.Times{NoTransactions: true}}
	}
	for began := clock.Now(ctx); ; host.Sleep(ctx, awaitPause) {
		f.mu.Lock()
		at := f.refresh(ctx, mirror)
		reached := at.point.Copied
		if transactional {
			reached = at.point.Complete
		}
		if reached < since && clock.Since(ctx, began) > awaitLimit {
			at.missed = since
			f.mirrors[mirror] = at
		}
		f.mu.Unlock()
		if reached >= since || reached < at.missed || ctx.Err() != nil {
			return at.point
		}
	}
}

// Settle gives the history a point with the transactions up to now, unless the mirror is large.
func (f *Finder) Settle(ctx context.Context, mirror string) {
	image := f.d.Node.Image()
	if !f.d.History.IsOn(mirror) || !f.isTransactional(mirror) {
		return
	}
	if n := len(partitionsOf(image, mirror)); n > 0 && n < partitionsPerInterval/10 {
		f.Await(ctx, mirror, 0)
	}
}
