package copier

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/repair"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
)

// Hooks tell the rest of a mirror what its copiers do. All must be set; see NoHooks.
type Hooks struct {
	// Shown is called with the record of each local mirrored partition passed to Set.Show.
	Shown func(rec *meta.PartitionRecord)
	// Truncated is called on the partition's shard after its log was truncated to end.
	Truncated func(id meta.PartitionID, end types.Offset)
	// LowerOffsets asks for committed offsets to follow a truncation. The partition serves
	// no client until the callee calls CutFollowed.
	LowerOffsets func(c *Copier, cut OwedCut)
	// LimitLogStart returns how far the log start may follow the source's, or false if it cannot tell yet.
	LimitLogStart func(tp types.TopicPartition, start types.Offset) (limit types.Offset, known bool)
	// Transactional reports whether the source may have transactions. Idle partitions must then
	// be confirmed often, because a consistent failover point is no newer than the oldest of them.
	Transactional func() bool
}

// NoHooks returns hooks that do nothing and limit nothing.
func NoHooks() Hooks {
	return Hooks{
		Shown:         func(*meta.PartitionRecord) {},
		Truncated:     func(meta.PartitionID, types.Offset) {},
		LowerOffsets:  func(*Copier, OwedCut) {},
		LimitLogStart: func(_ types.TopicPartition, start types.Offset) (types.Offset, bool) { return start, true },
		Transactional: func() bool { return false },
	}
}

// Set owns the copiers of one mirror on this node, and their fetchers and lookups.
type Set struct {
	link       *host.Link
	promotions *Promotions
	hooks      Hooks
	looks      *lookups
	outage     *outage
	repairs    *repair.Queue
	saver      *offsetSaver  // nil in a Stepper
	promoting  chan struct{} // one token; see LockPromotion
	lanes      sync.Map      // *lanes by source broker
	workers    workers
	probes     workers
	// starting counts the copiers that have not started yet, and lastStarted is when one last
	// did, or the first of them appeared.
	starting    atomic.Int32
	lastStarted atomic.Pointer[time.Time]
	// copiedTransaction is set once a transactional batch has been appended.
	copiedTransaction atomic.Bool
	// suspendedUntil is set by SuspendFetches.
	suspendedUntil atomic.Pointer[time.Time]

	mu sync.Mutex
	// guards the following
	closed   bool
	copiers  map[meta.PartitionID]*Copier
	sorted   []*Copier // caches All; changes counts its invalidations
	changes  int
	fetchers map[fetcherKey]*fetcher
}

// NewSet returns an empty set whose goroutines belong to link.
func NewSet(link *host.Link, promotions *Promotions, hooks Hooks) *Set {
	set := &Set{
		link: link, promotions: promotions, hooks: hooks, promoting: make(chan struct{}, 1),
		repairs: repair.NewQueue(link.Ctx, func(f func()) { link.Spawn(f) }),
		outage:  newOutage(link),
		saver:   &offsetSaver{link: link},
		looks:   newLookups(link), copiers: map[meta.PartitionID]*Copier{}, fetchers: map[fetcherKey]*fetcher{},
	}
	set.promoting <- struct{}{}
	return set
}

// Start begins to serve the copiers' lookups.
func (set *Set) Start() { set.link.Spawn(func() { set.looks.loop(set.awaitResumed) }) }

// Close prevents new copiers and fetchers. Call it before closing the link, which stops
// the existing ones.
func (set *Set) Close() {
	set.mu.Lock()
	defer set.mu.Unlock()
	set.closed = true
}

// Show has a copier for the partition, if this node holds it, and shows it the record.
func (set *Set) Show(id meta.PartitionID) {
	part, held := set.link.Node.Partition(id.Topic, id.Number)
	rec, _ := set.link.Node.Image().Partition(id.Topic, id.Number)
	if !held || rec == nil || !rec.IsMirror() {
		set.Drop(id)
		return
	}
	settled := !set.promotions.IsUnsettled(id)
	set.mu.Lock()
	c := set.copiers[id]
	// The topic was deleted and made again; or what has halted it came to nothing, and
	// whoever ordered that is gone.
	if c != nil && (c.part != part || settled && c.halted.Load()) {
		set.putLocked(id, nil)
		c.halted.Store(true)
		defer set.stopFetching(c, ^uint64(0))
		c = nil
	}
	made := c == nil && !set.closed
	if made {
		c = newCopier(set, id, part)
		set.putLocked(id, c)
	}
	set.mu.Unlock()
	switch {
	case set.promotions.IsUnsettled(id):
		// One that was there knows how far the source was seen: the promotion halts it.
		if made {
			set.Drop(id) // it is made again once that is settled
		}
	case c != nil:
		c.show()
	}
	set.hooks.Shown(rec)
}

// Drop forgets a partition that the mirror has no more to do with.
func (set *Set) Drop(id meta.PartitionID) {
	set.mu.Lock()
	c := set.copiers[id]
	set.putLocked(id, nil)
	set.mu.Unlock()
	if c != nil {
		c.halted.Store(true)
		set.stopFetching(c, ^uint64(0))
	}
}

// All lists the copiers in order of topic and partition.
func (set *Set) All() []*Copier {
	set.mu.Lock()
	list, changes := set.sorted, set.changes
	if list != nil {
		set.mu.Unlock()
		return slices.Clone(list)
	}
	list = slices.Collect(maps.Values(set.copiers))
	set.mu.Unlock()
	slices.SortFunc(list, func(a, b *Copier) int { return host.ComparePartitions(a.tp, b.tp) })
	set.mu.Lock()
	defer set.mu.Unlock()
	if set.changes == changes {
		set.sorted = slices.Clone(list)
	}
	return list
}

// putLocked sets or, with nil, removes a partition's copier.
func (set *Set) putLocked(id meta.PartitionID, c *Copier) {
	if set.copiers[id] == c {
		return
	}
	if old := set.copiers[id]; old != nil {
		old.started()
	}
	if set.copiers[id] = c; c == nil {
		delete(set.copiers, id)
	} else if c.starting.Store(true); set.starting.Add(1) == 1 {
		set.lastStarted.Store(new(clock.Now(set.link.Ctx)))
	}
	set.sorted, set.changes = nil, set.changes+1
}

// Copier returns a partition's copier, or nil.
func (set *Set) Copier(id meta.PartitionID) *Copier {
	set.mu.Lock()
	defer set.mu.Unlock()
	return set.copiers[id]
}

// Tick passes time for the copiers.
func (set *Set) Tick() {
	now := set.link.Node.Now()
	for _, c := range set.All() {
		if !c.isQuiet(now) && !c.isWaiting(now) {
			c.tick()
		}
	}
	set.noteBlockedReads()
}

// RetryNow ends the backoff of every copier.
func (set *Set) RetryNow() {
	for _, c := range set.All() {
		c.Send(core.RetryNow{})
	}
}
