package host

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
)

// writer commits changes of partition records, many in one transaction where
// they come together. It is shared by all mirrors of the node.
type writer struct {
	env *Env

	mu sync.Mutex
	// guards the following
	queue []*Change
	wake  chan struct{}

	slots chan struct{} // holds a token for each transaction more that may be under way
}

// Change is a new record for one partition.
type Change struct {
	ID     meta.PartitionID
	From   meta.Revision // of the record that the new one was made from
	Record meta.PartitionRecord
	// Beside is what must hold besides for the change to be right; where it no longer does
	// the change is refused (R8).
	Beside []meta.Compare
	// Done is called once the outcome is certain and the image shows it (R8). It
	// must not block.
	Done func(applied bool)
}

// commitsAtOnce bounds the transactions of the writer at one time.
const commitsAtOnce = 8

// plannedAtOnce lets the first transactions of a long queue run while the rest are encoded.
const plannedAtOnce = 250

// commitSpacing lets changes that arrive in quick succession share a transaction. The first
// change after a pause is not delayed.
const commitSpacing = 10 * time.Millisecond

func newWriter(env *Env) *writer {
	w := &writer{env: env, wake: make(chan struct{}, 1), slots: make(chan struct{}, commitsAtOnce)}
	for range commitsAtOnce {
		w.slots <- struct{}{}
	}
	return w
}

func (w *writer) put(changes ...*Change) {
	w.mu.Lock()
	w.queue = append(w.queue, changes...)
	w.mu.Unlock()
	clock.Signal(w.wake)
}

// loop takes what is queued and commits it. It ends with the mirrors; changes
// that are not decided then are never answered: their machines end as well.
func (w *writer) loop() {
	for {
		if _, err := clock.Wait(w.env.Ctx, clock.Forever, w.wake); err != nil {
			return
		}
		w.mu.Lock()
		queue := w.queue
		w.queue = nil
		w.mu.Unlock()
		for part := range slices.Chunk(queue, plannedAtOnce) {
			w.commit(part)
		}
		Sleep(w.env.Ctx, commitSpacing)
	}
}

// transaction is the plan of one or more changes.
type transaction struct {
	plan    meta.Plan
	changes []*Change
}

// commit groups changes into transactions and starts them.
func (w *writer) commit(queue []*Change) {
	for _, t := range w.group(queue) {
		if _, err := clock.Wait(w.env.Ctx, clock.Forever, w.slots); err != nil {
			return
		}
		clock.Go(w.env.Ctx, &w.env.work, func() {
			defer func() { w.slots <- struct{}{} }()
			w.carryOut(w.env.Ctx, t.plan, t.changes)
		})
	}
}

// group rejects the changes that are out of date, and plans transactions for the others.
func (w *writer) group(queue []*Change) (list []transaction) {
	node := w.env.Node
	image, me := node.Image(), node.Me()
	byKey := make(map[string]*Change, len(queue))
	var plans []meta.Plan
	for _, c := range queue {
		plan, ok := w.planOf(image, c, me)
		if !ok || byKey[plan.Then[0].Key] != nil {
			c.Done(false)
			continue
		}
		byKey[plan.Then[0].Key] = c
		plans = append(plans, plan)
	}
	for _, plan := range control.Split(plans, node.Limits()) {
		var group []*Change
		for _, op := range plan.Then {
			if c := byKey[op.Key]; c != nil {
				group = append(group, c)
			}
		}
		list = append(list, transaction{plan, group})
	}
	return list
}

// planOf makes the plan of one change; false if the record is another one by now,
// or if the new one may not follow it: such a program error costs its partition the
// change, and not the node its life.
func (w *writer) planOf(image *meta.Image, c *Change, me control.Me) (meta.Plan, bool) {
	old, rev := image.Partition(c.ID.Topic, c.ID.Number)
	if rev != c.From || old == nil {
		return meta.Plan{}, false
	}
	if err := meta.ValidateRecord(old, &c.Record); err != nil {
		w.env.Logger.Error("invariant broken: skipping an invalid partition metadata update", "topicId", c.ID.Topic.String(), "partition", c.ID.Number, "err", err)
		return meta.Plan{}, false
	}
	plan, err := control.UpdatePartition(image, c.ID.Topic, c.ID.Number, c.Record, me)
	plan.If = append(plan.If, c.Beside...)
	return plan, err == nil && len(plan.Then) > 0
}

// carryOut commits one transaction and answers its changes.
func (w *writer) carryOut(ctx context.Context, plan meta.Plan, group []*Change) {
	_, err := w.env.Node.Commit(ctx, plan)
	switch {
	case err == nil:
		for _, c := range group {
			c.Done(true)
		}
	case len(group) > 1 && errors.Is(err, metastore.ErrRefused):
		w.retryRefused(ctx, group)
	case len(group) > 1:
		for _, c := range group {
			w.alone(ctx, c, true)
		}
	default:
		w.settle(ctx, plan, group[0], err, false)
	}
}

// retryRefused repeats a refused transaction without the changes whose records have been replaced.
// If there are none, another comparison has failed, and each change is tried alone.
func (w *writer) retryRefused(ctx context.Context, group []*Change) {
	var rest []*Change
	for _, c := range group {
		if decided, applied := w.outcome(c); decided {
			c.Done(applied)
		} else {
			rest = append(rest, c)
		}
	}
	if len(rest) == len(group) {
		for _, c := range rest {
			w.alone(ctx, c, false)
		}
		return
	}
	for _, t := range w.group(rest) {
		w.carryOut(ctx, t.plan, t.changes)
	}
}

// alone commits one change on its own; maybe: an earlier attempt may have happened, or happen yet.
func (w *writer) alone(ctx context.Context, c *Change, maybe bool) {
	node := w.env.Node
	if decided, applied := w.outcome(c); decided {
		c.Done(applied)
		return
	}
	plan, ok := w.planOf(node.Image(), c, node.Me())
	if !ok {
		c.Done(false)
		return
	}
	_, err := node.Commit(ctx, plan)
	if err == nil {
		c.Done(true)
		return
	}
	w.settle(ctx, plan, c, err, maybe)
}

// settle finds the outcome after an error: by the image as soon as it shows a
// later record (R8), or by trying again. maybe: an attempt before the one that gave the
// error may have happened, or happen yet. That this one was refused says nothing of it.
func (w *writer) settle(ctx context.Context, plan meta.Plan, c *Change, err error, maybe bool) {
	for ; ; Sleep(ctx, 200*time.Millisecond) {
		if ctx.Err() != nil {
			return
		}
		if decided, applied := w.outcome(c); decided {
			c.Done(applied)
			return
		}
		if errors.Is(err, metastore.ErrRefused) && (!maybe || w.isPast(plan, c)) {
			// The record is as it was, so another compare failed: our registration is another one,
			// or what the change was decided on beside it is.
			c.Done(false)
			return
		}
		maybe = maybe || !errors.Is(err, metastore.ErrRefused)
		w.env.Logger.Warn("cannot write partition metadata yet", "plan", plan.Why, "err", err)
		if _, err = w.env.Node.Commit(ctx, plan); err == nil {
			c.Done(true)
			return
		}
	}
}

// outcome looks a change up in the image: decided once its record is another
// than the one it was made from.
func (w *writer) outcome(c *Change) (decided, applied bool) {
	rec, rev := w.env.Node.Image().Partition(c.ID.Topic, c.ID.Number)
	if rev == c.From {
		return false, false
	}
	return true, rec != nil && bytes.Equal(rec.Encode(), c.Record.Encode())
}

// isPast reports whether an image that still shows the record which a change was made from
// shows that its transaction can never happen any more, nor has: another compare fails.
func (w *writer) isPast(plan meta.Plan, c *Change) bool {
	node := w.env.Node
	image := node.Image()
	fresh, ok := w.planOf(image, c, node.Me())
	if !ok {
		return false // the record is another one by now: outcome tells
	}
	same := func(a, b meta.Compare) bool { return a.Kind == b.Kind && a.Key == b.Key && a.Revision == b.Revision }
	if !slices.EqualFunc(fresh.If, plan.If, same) {
		return true // our registration's
	}
	return slices.ContainsFunc(c.Beside, func(compare meta.Compare) bool {
		now := meta.Absent(compare.Key)
		for e := range image.Mirrors() {
			if image.Keys().Mirror(e.ID) == compare.Key {
				now = meta.ModRevisionIs(compare.Key, e.ModRevision)
			}
		}
		return !same(now, compare)
	})
}

// Submit queues changes for the writer. Each reports its outcome through its callback.
func (env *Env) Submit(changes ...*Change) { env.writer.put(changes...) }
