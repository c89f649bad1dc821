package partition

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
)

const (
	// defaultOpenFirst leaves room for the internal topics in one transaction of elections.
	defaultOpenFirst = 1024
	// backgroundOpens shares the journal's syncs among many logs, and leaves most shards to clients.
	backgroundOpens = 32
)

// backlog holds the partitions whose logs a starting node opens only after it has begun to serve the others.
// Such a partition gets no events from images. Any other event opens it first, so no task on a shard sees a difference.
type backlog struct {
	first  []meta.PartitionID // the partitions that are not deferred
	opened chan struct{}      // nil if none is deferred
	active atomic.Bool
	// writable is set if clients can write before the backlog is open. Otherwise only mirrors wait for the node.
	writable bool

	mu        sync.Mutex // guards the following
	requested []*Partition
	rest      []*Partition // the most recently written one first
}

// deferQuiet puts all but the most recently written logs into the backlog. Internal topics and
// partitions without a directory are never deferred.
func (set *Set) deferQuiet(image *meta.Image) {
	type candidate struct {
		p       *Partition
		written int64
		place   int // breaks ties, at less cost than a stable sort
	}
	var list []candidate
	awaited, writable := false, false
	for p := range set.All() {
		if t, _ := image.Topic(p.id); !t.Record.Internal && p.dir.Holds(p.tp) {
			list = append(list, candidate{p: p, place: len(list)})
			if rec, _ := image.Partition(p.id, p.tp.Partition); p.awaitsNode(image, rec) {
				awaited, writable = true, writable || rec.Writable
			}
		}
	}
	set.dirs.StopPrereading()
	if len(list) <= set.openFirst || !awaited || isFailingOver(image) {
		return
	}
	for i, c := range list {
		list[i].written = c.p.dir.LastWritten(c.p.tp)
		c.p.preread = c.p.dir.Preread(meta.PartitionID{Topic: c.p.id, Number: c.p.tp.Partition}, c.p.tp)
	}
	slices.SortFunc(list, func(a, b candidate) int { return cmp.Or(cmp.Compare(b.written, a.written), a.place-b.place) })
	b, nothing := &set.backlog, func() {}
	for _, c := range list[set.openFirst:] {
		c.p.deferred.Store(&nothing)
		b.rest = append(b.rest, c.p)
	}
	for p := range set.All() {
		if !p.isDeferred() {
			b.first = append(b.first, meta.PartitionID{Topic: p.id, Number: p.tp.Partition})
		}
	}
	b.opened, b.writable = make(chan struct{}), writable
	b.active.Store(true)
}

// isFailingOver reports whether a failover has been interrupted. Its promoted partitions must not be
// served long before the mirror runs again and lowers the groups' offsets to their ends.
func isFailingOver(image *meta.Image) bool {
	for p := range image.Partitions() {
		if p.Record == nil || !p.Record.IsMirror() {
			continue
		}
		if e, ok := image.Mirror(p.Record.Mirror.Name); ok && e.Record.Want == meta.WantStopped {
			return true
		}
	}
	return false
}

// awaitsNode reports whether no other broker can lead a partition now.
// Without such a partition an early start gains nothing, and would hold up the cluster's mirror operations.
func (p *Partition) awaitsNode(image *meta.Image, rec *meta.PartitionRecord) bool {
	return !slices.ContainsFunc(rec.ISR, func(m meta.ISRMember) bool {
		epoch, registered := image.BrokerEpoch(m.ID)
		return m.ID != p.env.nodeID && registered && epoch == m.BrokerEpoch
	})
}

// HasBacklog reports whether Start has deferred logs, and EndBacklog has not been called.
func (set *Set) HasBacklog() bool { return set.backlog.active.Load() }

// TakesWritesEarly reports whether a node with a backlog has partitions that clients can write to meanwhile.
func (set *Set) TakesWritesEarly() bool { return set.backlog.writable }

// OpenedFirst lists the partitions that were not deferred, while there is a backlog.
func (set *Set) OpenedFirst() []meta.PartitionID { return set.backlog.first }

// BacklogOpened is closed by EndBacklog. It is nil if Start deferred nothing.
func (set *Set) BacklogOpened() <-chan struct{} { return set.backlog.opened }

// OpenBacklog opens the deferred logs, beginning with those that requests have asked for.
func (set *Set) OpenBacklog(ctx context.Context) error {
	b, began := &set.backlog, clock.Now(ctx)
	total, done := b.left(), make(chan struct{})
	var err error
	clock.Go(ctx, set.env.background, func() {
		defer close(done)
		err = clock.Each(ctx, backgroundOpens, backgroundOpens, func(int) {
			for p := b.next(); p != nil && ctx.Err() == nil; p = b.next() {
				_ = p.Do(ctx, func(*Owned) error { return nil }) // a log that cannot be opened reports that itself
			}
		})
	})
	for {
		if over, _ := clock.Wait(context.WithoutCancel(ctx), progressEvery, done); over {
			break
		}
		set.tellProgress(total-b.left(), total, clock.Since(ctx, began))
	}
	return err
}

// EndBacklog follows OpenBacklog and the elections. It waits for the events that are still opening logs or changing roles.
func (set *Set) EndBacklog(ctx context.Context) error {
	if err := set.Settle(ctx); err != nil {
		return err
	}
	b := &set.backlog
	b.first = nil
	b.active.Store(false)
	close(b.opened)
	return nil
}

func (b *backlog) left() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.rest)
}

// next returns the partition to open next, or nil if none is left.
func (b *backlog) next() *Partition {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, queue := range []*[]*Partition{&b.requested, &b.rest} {
		for len(*queue) > 0 {
			p := (*queue)[0]
			*queue = (*queue)[1:]
			if p.isDeferred() {
				return p
			}
		}
		*queue = nil
	}
	return nil
}

// request moves a deferred partition ahead of those that nobody has asked for.
func (b *backlog) request(p *Partition) {
	if !p.isDeferred() {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !p.requested {
		p.requested = true
		b.requested = append(b.requested, p)
	}
}

func (p *Partition) isDeferred() bool { return p.deferred.Load() != nil }

// deferShow replaces what a deferred partition will be shown when it is opened, and reports
// false for any other partition.
func (p *Partition) deferShow(show func()) bool {
	old := p.deferred.Load()
	if old == nil {
		return false
	}
	next := show                                 // only a deferred partition pays for the allocation
	return p.deferred.CompareAndSwap(old, &next) // it fails only if the shard has taken old
}

// openIfDeferred runs on the shard, before each event of the partition.
func (p *Partition) openIfDeferred() {
	if !p.isDeferred() {
		return
	}
	show := p.deferred.Swap(nil)
	if show != nil {
		(*show)()
	}
}
