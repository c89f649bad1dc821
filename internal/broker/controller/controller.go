// Package controller drives the cluster's controller: on every broker it
// stands for the office, and on the one that holds it, it watches the image
// and commits what core/control decides of partitions whose brokers came, went
// or are leaving.
//
// It owns when to look and how often to try again; what to write is
// core/control's alone. Its writes compare the office's create revision and the
// partition's record, so that a controller that was replaced without knowing
// changes nothing. It also reports this broker's logs where an unclean election
// waits for them (R11). It talks to no other broker: everything goes through the metadata.
//
// Tests: several nodes on one store in memory, with controllers and leaders
// that are cut off, and the model of elections in core/control.
package controller

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
)

const (
	// tick is how often the controller looks at what no image tells: patience
	// that ran out, commits that failed.
	tick = time.Second
	// sweepEvery is how often everything is looked at, whatever the images said.
	sweepEvery = 5 * time.Minute
	// orphanAge is how long partition records of no topic must have stood still
	// before they are taken for what a creation left that stopped half-way.
	orphanAge = 10 * time.Minute
	// reportPatience is how long an unclean election waits for all live replicas' reports.
	reportPatience = 10 * time.Second
	// refusedDivisor makes transactions smaller after one was refused, so that one
	// contended partition doesn't hold up the others.
	refusedDivisor = 16
	// roundsMax bounds how often one step plans anew; the next one goes on.
	roundsMax = 10
)

// Node is the broker that the controller runs on.
type Node interface {
	// Image is the newest image; Commit returns once it shows the plan, or what came instead (R8).
	Image() *meta.Image
	Commit(ctx context.Context, plan meta.Plan) (meta.Revision, error)
	Me() control.Me
	// Lease is the registration's lease, 0 before the first one.
	Lease() meta.LeaseID
	Limits() control.Limits
	// Unclean says whether an unclean election is allowed for a topic.
	Unclean(*meta.Topic) bool
	// MinISR is what a topic's min.insync.replicas comes to.
	MinISR(*meta.Topic) int
	// Report describes this broker's log of a partition after the cut that it owes (R19).
	Report(ctx context.Context, id meta.PartitionID) meta.LogReport
}

// Options of a controller.
type Options struct {
	Node   Node
	Logger *slog.Logger
	// Rebalance is how often leaders go back to preferred replicas, 0 for never;
	// it begins where a broker leads fewer of those than it should by more than ImbalancePercent.
	Rebalance        time.Duration
	ImbalancePercent int
	// Grow names topics of the cluster's own and how many replicas each of their
	// partitions is to have once there are brokers enough.
	Grow map[string]int
	// Changed is told of each change that was committed.
	Changed func(image *meta.Image, c control.Change)
}

// Controller is one broker's part in the office.
type Controller struct {
	o    Options
	poke chan struct{}

	mu    sync.Mutex // guards the following
	dirty map[meta.PartitionID]struct{}
	all   bool
	// logsAsked: an unclean election may wait for this broker's report.
	logsAsked bool

	// The rest belongs to whoever runs Step: one goroutine at a time.

	reportsMost int           // reportsMax
	office      meta.Revision // create revision of the office held at the last step, 0: none
	waiting     map[meta.PartitionID]time.Time
	orphans     map[types.TopicID]orphan
	swept       time.Time
	aligned     meta.Revision      // the office that has brought min ISRs in step, 0: none
	defaults    *meta.BrokerConfig // the cluster defaults that it did so for
	rebalanced  time.Time
}

// New makes a controller; Step or Run sets it going.
func New(o Options) *Controller {
	return &Controller{
		o: o, poke: make(chan struct{}, 1), dirty: make(map[meta.PartitionID]struct{}), all: true, logsAsked: true,
		waiting: make(map[meta.PartitionID]time.Time), orphans: make(map[types.TopicID]orphan), reportsMost: reportsMax,
	}
}

// ImageChanged is told of every image, in order, once it can be seen. It never blocks.
func (c *Controller) ImageChanged(d meta.Delta) {
	image := c.o.Node.Image()
	// A change of a topic can only allow an unclean election where a leader is missing.
	leaderless := slices.ContainsFunc(d.Topics, func(t meta.Change[meta.Topic]) bool { return t.New != nil && control.HasLeaderless(image, t.New.ID) })
	c.mu.Lock()
	if len(d.Brokers) > 0 || d.Controller || len(d.Reports) > 0 || len(d.BrokerConfigs) > 0 {
		c.all = true
	}
	c.logsAsked = c.logsAsked || len(d.Brokers) > 0 || leaderless || len(d.BrokerConfigs) > 0
	for _, p := range d.Partitions {
		if !p.Deleted() {
			c.dirty[p.New.ID] = struct{}{}
			// A log report holds for one revision of the record, so any write without a live leader needs new ones.
			awaitsElection := p.New.Record != nil && control.NeedsLeader(image, p.New.Record)
			c.logsAsked = c.logsAsked || awaitsElection
		}
	}
	c.mu.Unlock()
	c.Poke()
}

// Poke has the controller look soon.
func (c *Controller) Poke() {
	clock.Signal(c.poke)
}

// Run works until ctx ends.
func (c *Controller) Run(ctx context.Context) {
	for {
		if _, err := clock.Wait(ctx, tick, c.poke); err != nil {
			return
		}
		if err := c.Step(ctx); err != nil && ctx.Err() == nil {
			c.o.Logger.Warn("controller: cannot write the metadata; retrying", "err", err)
		}
	}
}

// Step does what there is to do now. It is for one goroutine at a time; Run
// calls it, and a node that starts, before Run.
func (c *Controller) Step(ctx context.Context) error {
	if err := c.report(ctx); err != nil {
		return err
	}
	held, err := c.holdOffice(ctx)
	if !held {
		return err
	}
	if err := c.settle(ctx); err != nil {
		return err
	}
	return c.chores(ctx)
}

// ElectFirst settles only the given partitions, if this broker is or can become the controller.
// A starting node calls it before Step, which handles the others and any that were contended.
func (c *Controller) ElectFirst(ctx context.Context, first []meta.PartitionID) error {
	held, err := c.holdOffice(ctx)
	if !held {
		return err
	}
	n := c.o.Node
	image := n.Image()
	me, ok := control.InOffice(image, n.Me())
	if !ok {
		return nil
	}
	ids := make(map[meta.PartitionID]struct{}, len(first))
	for _, id := range first {
		ids[id] = struct{}{}
	}
	changes, plans := control.SettleAll(image, partitionsOf(image, ids, false), control.Policy{Unclean: n.Unclean}, me, n.Limits())
	for _, plan := range plans {
		if _, err := n.Commit(ctx, plan); err != nil && !errors.Is(err, metastore.ErrRefused) {
			return err
		}
	}
	c.tell(image, changes)
	return nil
}

// holdOffice reports whether this broker is the controller, after trying to become it.
func (c *Controller) holdOffice(ctx context.Context) (bool, error) {
	n := c.o.Node
	me, ok := control.InOffice(n.Image(), n.Me())
	if !ok {
		c.office = 0
		if err := c.stand(ctx); err != nil {
			return false, err
		}
		if me, ok = control.InOffice(n.Image(), n.Me()); !ok {
			return false, nil
		}
	}
	if c.office != me.Controller {
		c.take(ctx, me)
	}
	return true, nil
}

// take begins an office: everything is looked at.
func (c *Controller) take(ctx context.Context, me control.Me) {
	now := clock.Now(ctx)
	c.office, c.swept, c.rebalanced = me.Controller, now, now
	clear(c.waiting)
	clear(c.orphans)
	c.mu.Lock()
	c.all = true
	c.mu.Unlock()
	c.o.Logger.Info("this broker is the controller", "office", me.Controller)
}

// stand takes the office if nobody holds it.
func (c *Controller) stand(ctx context.Context) error {
	n := c.o.Node
	image, me, lease := n.Image(), n.Me(), n.Lease()
	b, registered := image.Broker(me.ID)
	if !registered || lease == 0 || b.Record.Draining {
		return nil
	}
	plans, free, err := control.TakeOffice(image, me, lease)
	if err != nil || !free {
		return nil // the registration ended meanwhile: the next image tells
	}
	for _, plan := range plans {
		_, err := n.Commit(ctx, plan)
		switch {
		case errors.Is(err, metastore.ErrRefused) || errors.Is(err, metastore.ErrLeaseNotFound):
			return nil // another was faster
		case err != nil:
			return err
		}
	}
	return nil
}

// settle commits what becomes of the partitions that may have changed, until
// nothing is left, or what is left is contended: then it goes on at the next step.
func (c *Controller) settle(ctx context.Context) error {
	n := c.o.Node
	limits := n.Limits()
	for range roundsMax {
		ids, all := c.takeDirty()
		if len(ids) == 0 && !all {
			return nil
		}
		image := n.Image()
		me, ok := control.InOffice(image, n.Me())
		if !ok {
			return nil
		}
		policy := control.Policy{Unclean: c.uncleanByTopic(), Impatient: func(id meta.PartitionID) bool {
			return c.impatient(clock.Now(ctx), id)
		}}
		changes, plans := control.SettleAll(image, partitionsOf(image, ids, all), policy, me, limits)
		refused := false
		for _, plan := range plans {
			_, err := n.Commit(ctx, plan)
			if err == nil {
				continue
			}
			c.putBack(ids, all)
			if !errors.Is(err, metastore.ErrRefused) {
				return err
			}
			refused = true
		}
		if refused {
			limits.Ops = max(limits.Ops/refusedDivisor, 1)
		}
		c.tell(image, changes)
	}
	return nil
}

// uncleanByTopic is Node.Unclean for one pass over the partitions. It resolves each topic's settings only once.
func (c *Controller) uncleanByTopic() func(*meta.Topic) bool {
	var last *meta.Topic
	var allowed bool
	return func(t *meta.Topic) bool {
		if t != last {
			last, allowed = t, c.o.Node.Unclean(t)
		}
		return allowed
	}
}

// tell reports the changes that the image now shows.
func (c *Controller) tell(image *meta.Image, changes []control.Change) {
	if c.o.Changed == nil {
		return
	}
	now := c.o.Node.Image()
	for _, change := range changes {
		delete(c.waiting, change.Partition)
		r, _ := now.Partition(change.Partition.Topic, change.Partition.Number)
		if r != nil && r.LeaderEpoch >= change.Record.LeaderEpoch {
			c.o.Changed(image, change)
		}
	}
}

func (c *Controller) takeDirty() (map[meta.PartitionID]struct{}, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids, all := c.dirty, c.all
	c.dirty, c.all = make(map[meta.PartitionID]struct{}), false
	return ids, all
}

func (c *Controller) putBack(ids map[meta.PartitionID]struct{}, all bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = c.all || all
	for id := range ids {
		c.dirty[id] = struct{}{}
	}
}

// partitionsOf walks all partitions, or those named that still exist.
func partitionsOf(image *meta.Image, ids map[meta.PartitionID]struct{}, all bool) iter.Seq[*meta.Partition] {
	if all {
		return image.Partitions()
	}
	order := slices.SortedFunc(maps.Keys(ids), func(a, b meta.PartitionID) int {
		return cmp.Or(compareTopicIDs(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
	})
	return func(yield func(*meta.Partition) bool) {
		for _, id := range order {
			if p, ok := image.PartitionEntry(id.Topic, id.Number); ok && !yield(p) {
				return
			}
		}
	}
}

func compareTopicIDs(a, b types.TopicID) int {
	if a == b {
		return 0
	}
	return cmp.Compare(a.String(), b.String())
}

// impatient says that an unclean election has waited for reports for long enough.
func (c *Controller) impatient(now time.Time, id meta.PartitionID) bool {
	since, ok := c.waiting[id]
	if !ok {
		c.waiting[id] = now
		return false
	}
	return now.Sub(since) > reportPatience
}
