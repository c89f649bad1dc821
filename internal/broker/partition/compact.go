package partition

import (
	"context"
	"errors"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/logdir"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

// compactor chooses which partition to compact next: the one with the largest
// dirty part among those that are due. Its workers share it.
type compactor struct {
	set      *Set
	spawn    func()
	timeOf   CompactionTime
	filterOf TopicFilter
	release  ReleaseTombstones

	mu sync.Mutex // guards the following
	// busy are being compacted; resting failed and are left alone until then.
	busy    map[*Partition]bool
	resting map[*Partition]time.Time
	workers int32
	changed chan struct{} // closed when the configuration changes
}

// compactionRest is how long a partition whose compaction failed is left alone.
const compactionRest = 10 * time.Minute

// keyBytes is what the map from keys to offsets takes for one key, about.
const keyBytes = 50

// CompactionTime returns the time at which to judge whether a partition is due for compaction.
type CompactionTime func(id meta.PartitionID, now types.Millis) types.Millis

// TopicFilter returns the test for the topics that a mirror covers.
type TopicFilter func(*meta.MirrorRecord) func(topic string) bool

// ReleaseTombstones ends a partition's tombstone hold on all of its replicas. It is called again until the hold has ended.
type ReleaseTombstones func(context.Context, meta.PartitionID)

// StartCompaction starts log.cleaner.threads workers, which stop when ctx ends.
func (set *Set) StartCompaction(
	ctx context.Context, work *sync.WaitGroup, timeOf CompactionTime, filterOf TopicFilter, release ReleaseTombstones,
) {
	c := &compactor{
		set: set, timeOf: timeOf, busy: make(map[*Partition]bool), resting: make(map[*Partition]time.Time),
		changed: make(chan struct{}), filterOf: filterOf, release: release,
	}
	c.spawn = func() { clock.TryGo(ctx, work, func() { c.run(ctx) }) }
	set.compactor.Store(c)
	c.reconfigure()
}

// reconfigure starts missing workers and has idle ones read the configuration again.
func (c *compactor) reconfigure() {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.changed)
	c.changed = make(chan struct{})
	for ; c.workers < c.set.cfg.Current().LogCleanerThreads; c.workers++ {
		c.spawn()
	}
}

// checkIn returns what wakes an idle worker, or nil if the worker is surplus and must stop.
func (c *compactor) checkIn() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.workers > c.set.cfg.Current().LogCleanerThreads {
		c.workers--
		return nil
	}
	return c.changed
}

func (c *compactor) limits() log.CompactionLimits {
	cfg := c.set.cfg.Current()
	keys := cfg.LogCleanerDedupeBufferSize / int64(max(cfg.LogCleanerThreads, 1)) / keyBytes
	return log.CompactionLimits{MaxKeys: int(max(keys, 1000))}
}

func (c *compactor) run(ctx context.Context) {
	for changed := c.checkIn(); changed != nil && ctx.Err() == nil; changed = c.checkIn() {
		if chosen := c.choose(ctx); chosen != nil {
			c.compact(ctx, chosen)
			continue
		}
		pause := time.Duration(min(max(c.set.cfg.Current().LogCleanerBackoffMs, 1), 1<<40)) * time.Millisecond
		_, _ = clock.Wait(ctx, pause, changed) // the loop looks at ctx
	}
}

// candidate is a partition that may be due for compaction.
type candidate struct {
	*Partition
	logDir *logdir.Dir
	// all is what could be compacted, and allowed the part of it that no return to Kafka will copy. Each gap that
	// compaction leaves costs such a return round trips.
	all, allowed log.Cleanable
	// hold is the offset from which the log is left alone for that return, or nil.
	hold *types.Offset
	// needsRoom is set if all is to be compacted nevertheless.
	needsRoom bool
}

// A partition is compacted once what it holds for a return exceeds both of these. Kafka would have to store all of it.
const (
	heldBytesMin  = 1 << 30
	heldFactorMax = 10 // times the rest of the log
)

func (c *candidate) heldBytes() int64 { return c.all.DirtyBytes - c.allowed.DirtyBytes }

func (c *candidate) hasOutgrownHold() bool {
	return c.heldBytes() > max(heldBytesMin, heldFactorMax*(c.allowed.CleanBytes+c.allowed.DirtyBytes))
}

func (c *candidate) cleanable() log.Cleanable {
	if c.needsRoom {
		return c.all
	}
	return c.allowed
}

// choose takes the dirtiest partition that is due, nil if none is.
func (c *compactor) choose(ctx context.Context) *candidate {
	if c.set.HasBacklog() {
		return nil // the history and the archive have not started
	}
	candidates, held := c.survey(ctx)
	filling := map[*logdir.Dir]bool{}
	for dir, bytes := range held {
		free, err := dir.FS.FreeBytes(dir.Path)
		filling[dir] = err == nil && bytes > free
	}
	var best *candidate
	for _, next := range candidates {
		next.needsRoom = filling[next.logDir] || next.hasOutgrownHold()
		if what := next.cleanable(); what.Due && (best == nil || what.Ratio() > best.cleanable().Ratio()) {
			best = next
		}
	}
	if best == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy[best.Partition] {
		return nil // another worker was faster
	}
	c.busy[best.Partition] = true
	return best
}

// survey returns the partitions that may be due, and the bytes that stay uncompacted for a return in each log
// directory.
func (c *compactor) survey(ctx context.Context) (candidates []*candidate, held map[*logdir.Dir]int64) {
	held = map[*logdir.Dir]int64{}
	filters := sync.OnceValue(c.failedOverFilters)
	for p := range c.set.All() {
		if !p.compacts.Load() || !c.free(p) || p.isBeingCopied() {
			continue
		}
		next := &candidate{Partition: p}
		id := meta.PartitionID{Topic: p.id, Number: p.tp.Partition}
		at := c.timeOf(id, p.env.now())
		isWhole, mustRelease := p.isReturnedWhole(filters), false
		err := p.Do(ctx, func(o *Owned) error {
			if o.Log() != nil && p.mayDelete() {
				next.logDir = p.dir
				next.all = o.Log().Cleanable(at, nil)
				next.hold = p.heldForReturnFrom(isWhole)
				next.allowed = o.Log().Cleanable(at, next.hold)
				mustRelease = p.leading && p.hasSizeLimit() && p.keptForReturnFrom() != nil
			}
			return nil
		})
		if err == nil && mustRelease {
			c.release(ctx, id)
		}
		if err != nil || !next.all.Due && !next.allowed.Due {
			continue
		}
		candidates = append(candidates, next)
		if bytes := next.heldBytes(); bytes > 0 {
			held[next.logDir] += bytes
		}
	}
	return candidates, held
}

func (c *compactor) free(p *Partition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	until, rests := c.resting[p]
	if rests && clock.Now(c.set.env.ctx).After(until) {
		delete(c.resting, p)
		rests = false
	}
	return !c.busy[p] && !rests
}

// compact runs one compaction: begun and ended on the shard, done beside it.
func (c *compactor) compact(ctx context.Context, chosen *candidate) {
	p := chosen.Partition
	err := c.compactOnce(ctx, chosen)
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.busy, p)
	if err == nil || ctx.Err() != nil || errors.Is(err, log.ErrCompactionOvertaken) {
		return
	}
	c.resting[p] = clock.Now(c.set.env.ctx).Add(compactionRest)
	c.set.env.metrics.Log.CompactionErrors.Inc()
	c.set.env.logger.Error("compaction failed; the partition will be retried later", "partition", p.tp.String(), "err", err, "for", compactionRest)
}

func (c *compactor) compactOnce(ctx context.Context, chosen *candidate) error {
	p := chosen.Partition
	syncLogs(context.WithoutCancel(ctx), p.dir.FS, []*Partition{p}) // which leaves little for the shard to sync
	var job *log.Compaction
	err := p.Do(ctx, func(o *Owned) (err error) {
		limits := c.limits()
		limits.KeepTombstonesFrom = p.keptForReturnFrom()
		if !chosen.needsRoom {
			limits.Hold = chosen.hold
		}
		job, err = o.Log().StartCompaction(p.env.now(), limits)
		return err
	})
	if err != nil || job == nil {
		return err
	}
	runErr := job.Run(ctx)
	// The end must be told to the log also when the node is closing.
	return p.Do(context.WithoutCancel(ctx), func(o *Owned) error {
		if runErr == nil && p.isBeingCopied() { // the return may have copied records that the job has removed
			runErr = log.ErrCompactionOvertaken
		}
		if runErr == nil && !p.mayDelete() {
			runErr = log.ErrCompactionOvertaken
		}
		r, err := o.Log().FinishCompaction(job, runErr)
		if err == nil {
			c.set.env.metrics.Log.CompactionRuns.Inc()
			c.set.env.metrics.Log.CompactedBytes.Add(float64(r.BytesBefore))
		}
		return err
	})
}

// failedOverFilters returns the filters of the mirrors that have a partition which is waiting for a return to Kafka.
func (c *compactor) failedOverFilters() map[string]func(topic string) bool {
	image, now := c.set.env.image(), c.set.env.now()
	filters := map[string]func(string) bool{}
	for p := range image.Partitions() {
		made := image.TombstoneHold(p.Record, now, meta.TombstoneHoldMs)
		if made != nil && filters[made.Mirror] == nil {
			mirror, _ := image.Mirror(made.Mirror)
			filters[made.Mirror] = c.filterOf(mirror.Record)
		}
	}
	return filters
}

// isReturnedWhole reports whether a partition was created here, and a return would copy it. Only a production topic's
// partition that was created here costs a call of filters.
func (p *Partition) isReturnedWhole(filters func() map[string]func(topic string) bool) bool {
	if p.env.image == nil {
		return false
	}
	image := p.env.image()
	topic, exists := image.Topic(p.id)
	rec, _ := image.Partition(p.id, p.tp.Partition)
	if !exists || !topic.Record.IsProduction() || rec == nil || rec.Mirror != nil {
		return false
	}
	for _, covers := range filters() {
		if covers(p.tp.Topic) {
			return true
		}
	}
	return false
}

// heldForReturnFrom returns the offset from which the log is not compacted, or nil. A return copies the partitions that
// were created here from their start. It runs on the shard.
func (p *Partition) heldForReturnFrom(isReturnedWhole bool) *types.Offset {
	switch {
	case p.hasSizeLimit():
		return nil
	case isReturnedWhole:
		return new(types.Offset(0))
	}
	return p.keptForReturnFrom()
}

// hasSizeLimit reports whether old values and tombstones would take the room of live keys. It runs on the shard.
func (p *Partition) hasSizeLimit() bool { return p.topic.Delete && p.topic.RetentionBytes >= 0 }

// keptForReturnFrom returns the offset from which a failed-over log keeps its tombstones, or nil. It runs on the shard.
func (p *Partition) keptForReturnFrom() *types.Offset {
	if p.env.image == nil {
		return nil
	}
	made := p.env.image().TombstoneHold(p.record, p.env.now(), meta.TombstoneHoldMs)
	if made == nil {
		return nil
	}
	return new(made.LogEnd)
}

// setChoreFlags notes, for the background work, what the topic asks of it.
func (p *Partition) setChoreFlags() {
	p.flushMs.Store(int64(zeroIfNever(p.topic.FlushMs)))
	p.compacts.Store(p.topic.Compact)
	p.noteAttention()
}

// isBeingCopied reports whether a return or a follower needs the log's tombstones and markers.
func (p *Partition) isBeingCopied() bool {
	return p.isReturning() || p.env.image != nil && p.env.image().IsFollowed(p.tp.Topic)
}
