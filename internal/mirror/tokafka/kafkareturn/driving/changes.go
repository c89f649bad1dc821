package driving

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/following"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// This cluster is the primary until the fence, so people keep changing it. The driver plans those changes while the copy
// continues, and then stores the amended plan. That interrupts the copy, so it collects changes for a while first.

const (
	changesPoll = time.Second
	// collectMs is the least time for which changes are collected while the copy has a backlog.
	collectMs = types.Millis(30_000)
	// replanPause is the least time between two attempts to plan the same changes.
	replanPause = 5 * time.Second
)

var errTopicGone = errors.New("a topic that has been deleted here is being taken out of the plan")

// Amend plans the changes that a mirror's return does not cover yet.
type Amend func(ctx context.Context, rec *meta.MirrorRecord) (*meta.Return, error)

// changeWatch is what a step and the goroutine that watches for changes share.
type changeWatch struct {
	// isDue is set once the step waits for an amendment, and hasFailed once it has ended with an error.
	isDue, hasFailed atomic.Bool
	// activity says what the planning does or waits for. It is nil until that has begun.
	activity atomic.Pointer[error]
}

// findChanges returns the mirror's newest record, and the changes that the plan does not cover. Offsets that a rebuild has
// deleted at Kafka come back at the end of the phase copying, so the stay's other changes count only from then on.
func (d *returnDriver) findChanges(image *meta.Image) (*meta.MirrorRecord, following.Pending) {
	rec := *d.Mirror
	if e, exists := image.Mirror(d.Mirror.Name); exists {
		rec = *e.Record
	}
	rec.Return = d.Ret
	pending := following.Find(image, &rec)
	pending.Others = pending.Others && d.Ret.Phase != meta.ReturnCopying
	return &rec, pending
}

func (d *returnDriver) pendingChanges() following.Pending {
	_, pending := d.findChanges(d.Env.Node.Image())
	return pending
}

// withoutGone takes the topics that have been deleted here out of the plan, before a step or when it fails.
func (d *returnDriver) withoutGone(run running.Step) running.Step {
	return func(ctx context.Context) error {
		if gone := d.pendingChanges().Gone; len(gone) > 0 {
			return d.withdraw(ctx, gone)
		}
		err := run(ctx)
		if err != nil && len(d.pendingChanges().Gone) > 0 {
			return errTopicGone
		}
		return err
	}
}

// amended completes the last amendment, or else runs a step of the copy until it ends or the plan is amended again.
func (d *returnDriver) amended(run running.Step) running.Step {
	switch {
	case d.Ret.Following == nil:
		return run
	case d.Ret.Following.Amendment.Phase == meta.ReturnPreparing: // Kafka may have a deleted topic whose id is not stored yet
		return func(ctx context.Context) error {
			err := d.prepareAmendment(ctx)
			if gone := d.pendingChanges().Gone; halts.IsPermanent(err) && len(gone) > 0 { // Kafka may have rejected that topic
				return d.withdraw(ctx, gone)
			}
			return err
		}
	case d.Ret.Following.Amendment.Phase == meta.ReturnSaving:
		return d.withoutGone(d.saveAmendment)
	}
	return d.withoutGone(func(ctx context.Context) error { return d.runWatched(ctx, run) })
}

func (d *returnDriver) runWatched(ctx context.Context, run running.Step) error {
	d.watch = &changeWatch{}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	var plan *meta.Return
	ended := make(chan error, 1)
	go func() {
		defer stop()
		var err error
		plan, err = d.watchChanges(watching)
		ended <- err
	}()
	err := run(watching)
	if err == nil || d.pendingChanges().IsEmpty() {
		stop()
	}
	d.watch.hasFailed.Store(true) // a change can be the cause, such as a larger max.message.bytes
	switch obstacle := <-ended; {
	case err == nil: // it has stored the next version
		return nil
	case plan != nil:
		return d.storeAmendment(ctx, plan)
	case obstacle != nil:
		return obstacle
	}
	return err
}

// watchChanges returns the next amendment, or the reason why the step must end without one. It returns neither if the
// context ends.
func (d *returnDriver) watchChanges(ctx context.Context) (*meta.Return, error) {
	var seen *meta.Image
	var rec *meta.MirrorRecord
	var pending following.Pending
	for pause := time.Duration(0); host.Sleep(ctx, pause); {
		pause = changesPoll
		if image := d.Env.Node.Image(); image != seen {
			rec, pending = d.findChanges(image)
			seen = image
		}
		switch {
		case len(pending.Gone) > 0:
			return nil, errTopicGone
		case pending.IsEmpty() && d.watch.hasFailed.Load():
			return nil, nil
		case pending.IsEmpty():
			d.watch.activity.Store(nil)
			continue
		case !d.isAmendmentDue():
			continue
		}
		d.watch.activity.CompareAndSwap(nil, new(fmt.Errorf("planning the changes of %s", pending)))
		began := clock.Now(ctx)
		plan, err := d.Amend(ctx, rec)
		if ctx.Err() != nil {
			break
		}
		if err == nil || halts.IsPermanent(err) {
			running.Remember[lastPlanning](d.Progress).Store(int64(clock.Since(ctx, began)))
			return plan, err
		}
		err = fmt.Errorf("the changes of %s cannot be planned yet: %w", pending, err)
		if d.watch.hasFailed.Load() {
			return nil, err
		}
		d.watch.activity.Store(&err)
		pause = max(replanPause, clock.Since(ctx, began))
	}
	return nil, nil
}

// isAmendmentDue lets the time between two interruptions grow with the return's age, so that a step which cannot keep its
// progress still ends.
func (d *returnDriver) isAmendmentDue() bool {
	now := d.Env.Node.Now()
	return d.watch.isDue.Load() || d.watch.hasFailed.Load() || following.Holds(d.Ret, now) ||
		now-d.began >= max(collectMs, (d.began-d.Ret.StartedAt)/2)
}

func (d *returnDriver) storeAmendment(ctx context.Context, plan *meta.Return) error {
	return d.Update(ctx, func(r *meta.Return) {
		returnplan.Merge(r, plan)
		r.Following.Basis = plan.Following.Basis
		if r.Phase == meta.ReturnCopying {
			r.Following.Basis = ""
		}
	})
}

// awaitAmendment reports whether a copy that has caught up lacks changes. If only they keep it from its cutover, it returns
// the change that makes further ones wait, because they could otherwise delay the cutover for ever.
func (d *returnDriver) awaitAmendment(groups tasks.GroupSet) (next running.Change, isAwaited bool) {
	pending := d.pendingChanges()
	if pending.IsEmpty() {
		return nil, false
	}
	activity := d.watch.activity.Load()
	isReady := !d.Ret.CopyOnly && (d.Ret.MoveClients || groups.Idle() == nil)
	if isReady && activity == nil && !following.Holds(d.Ret, d.Env.Node.Now()) {
		return d.holdChanges, true
	}
	d.watch.isDue.Store(true)
	d.awaited = fmt.Errorf("planning the changes of %s", pending)
	if activity != nil {
		d.awaited = *activity
	}
	d.Progress.Wait(d.awaited, false)
	return nil, true
}

// lastPlanning is how long the last amendment took to plan. The survey of a large topic can take minutes.
type lastPlanning struct{ atomic.Int64 }

func (d *returnDriver) holdChanges(r *meta.Return) {
	planning := time.Duration(running.Remember[lastPlanning](d.Progress).Load())
	r.Following.HeldUntil = d.Env.Node.Now() + planrecord.DefaultTimeout + 2*types.Millis(planning.Milliseconds())
}

// releaseChanges returns the change that lets changes through again while the cutover waits for something else, or nil.
func (d *returnDriver) releaseChanges() running.Change {
	if f := d.Ret.Following; f == nil || d.Ret.HandoverAt > 0 || f.HeldUntil <= d.Env.Node.Now() {
		return nil
	}
	return func(r *meta.Return) { r.Following.HeldUntil = 0 }
}

// ifUnchanged compares the plan once more before the fence. Changes have been waiting since this phase was stored, so it
// sees every one that a client has been told is done.
func (d *returnDriver) ifUnchanged(cutOver running.Step) running.Step {
	return func(ctx context.Context) error {
		pending := d.pendingChanges()
		switch {
		case pending.IsEmpty():
			return cutOver(ctx)
		case len(d.FencedParts()) > 0:
			return halts.Errorf(meta.HaltChange, "this cluster has changed during the cutover, in %s; repeat the command", pending)
		}
		return d.Update(ctx, func(r *meta.Return) {
			writeback.Advance(r, writeback.CutoverFailed)
			r.FencedAt = 0
			d.holdChanges(r)
		})
	}
}
