package driving

import (
	"cmp"
	"context"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// returnDriver carries out one phase of a return.
type returnDriver struct {
	*running.Operation
	Cluster
	way Way

	rehearsed  bool
	hasFenced  bool         // fenceReplaced has run before the cutover
	hasUsedUp  bool         // useUpProducerIDs has finished
	aborted    []string     // transactional ids
	awaited    error        // what a handover is waiting for
	preparedAt types.Millis // when this driver first had the nodes prepare their clients
	hasFranzGo bool         // a franz-go producer has written during the handover
	roundBegan types.Millis
	round      running.Advance // the last one
	removed    removals
	rollCall   rollCall
	began      types.Millis
	watch      *changeWatch // of the running step
}

func (d *returnDriver) steps() map[meta.ReturnPhase]running.Step {
	return map[meta.ReturnPhase]running.Step{
		meta.ReturnSaving:    d.withoutGone(d.rehearseAndSave),
		meta.ReturnPreparing: d.prepare,
		meta.ReturnCopying:   d.amended(func(ctx context.Context) error { return d.way.Guard(ctx, d.copy) }),
		meta.ReturnVerifying: d.amended(func(ctx context.Context) error { return d.way.Guard(ctx, d.follow) }),
		meta.ReturnDraining:  d.ifUnchanged(d.cutOver),
		meta.ReturnRestoring: d.afterTidying(tidyingInPause, d.reopenKafka),
		meta.ReturnMirroring: d.afterTidying(0, d.AfterCheck(d.checkOutcome, d.becomeStandby)),
	}
}

// Drive repeats the phase of a return until it succeeds, halts or is replaced. A repeated roll call has to wait for further
// sessions to end, so it gets more time.
func Drive(ctx context.Context, op *running.Operation, way Way, here Cluster) {
	d := &returnDriver{Operation: op, Cluster: here, way: way, began: op.Env.Node.Now()}
	d.watchLeaders()
	for d.driveWithinLimit(ctx) {
		host.Sleep(ctx, halts.RetryPause) // as between any two attempts
	}
}

// driveWithinLimit limits the time of the phases that disturb clients. It halts the return when that time is up, unless
// the roll call has been repeated meanwhile, which it reports.
func (d *returnDriver) driveWithinLimit(ctx context.Context) (repeated bool) {
	phase, limit := ctx, mirrorconfig.Duration(d.Ret.TimeoutMs)
	if running.IsHandingOver(d.Ret) { // writes continue, and a dead member's session must have time to end
		limit = max(limit, mirrorconfig.Duration(planrecord.DefaultTimeout))
	}
	if d.IsRunning() && (d.Ret.Phase == meta.ReturnDraining || running.IsHandingOver(d.Ret)) {
		var cancel context.CancelFunc
		phase, cancel = clock.WithTimeout(ctx, limit)
		defer cancel()
	}
	repeats := d.rollCall.repeats
	var previous error
	d.Repeat(ctx, func() error {
		err := d.attempt(phase)
		if err != nil && phase.Err() != nil {
			repeated = d.rollCall.repeats > repeats
			if repeated {
				return nil
			}
			err = halts.Errorf(meta.HaltTimeout, "the cutover did not finish within %s: %w", limit,
				cmp.Or(d.awaited, previous, err))
		}
		previous = err
		return err
	})
	return repeated
}

func (d *returnDriver) attempt(ctx context.Context) error {
	restored, err := d.Quiesce(ctx)
	run, known := d.steps()[d.Ret.Phase]
	switch {
	case err != nil:
		return err
	case d.Ret.Phase == meta.ReturnAborting && d.Ret.HaltCode == meta.HaltInterference: // until the abort is requested again
		return nil
	case d.Ret.Phase == meta.ReturnAborting:
		return d.abort(ctx, restored)
	case d.Ret.Halted != "" && restored:
		return nil
	case d.Ret.Halted != "" && d.Ret.Phase == meta.ReturnDraining:
		return d.reopen(ctx)
	case d.Ret.Halted != "":
		return d.way.Halt(ctx)
	case restored:
		return halts.Outdatedf("the metadata was restored from a backup, so this return may have finished since; " +
			"find out which cluster is the primary before you abort it")
	case d.Ret.Phase == meta.ReturnDraining && d.Ret.FencedAt == 0: // see cancelCutover
		return d.reopen(ctx)
	case !known:
		return halts.Outdatedf("unknown phase %q", d.Ret.Phase)
	}
	return d.WithKafka(ctx, d.claimed(run))
}

// claimed runs a step only if the return is still this cluster's at Kafka.
func (d *returnDriver) claimed(run running.Step) running.Step {
	return func(ctx context.Context) error {
		change, err := d.way.Claim(ctx)
		switch {
		case d.Ret.Phase == meta.ReturnAborting && halts.Code(err) == meta.HaltInterference: // an abort retries all other errors
			return d.Update(ctx, func(r *meta.Return) { running.Halt(r, err) })
		case err != nil:
			return err
		case change != nil:
			return d.Update(ctx, change)
		}
		return run(ctx)
	}
}

// rehearseAndSave is the first phase of a return.
func (d *returnDriver) rehearseAndSave(ctx context.Context) error {
	if !d.rehearsed {
		if err := d.way.Rehearse(ctx); err != nil {
			return err
		}
	}
	d.rehearsed = true
	return d.save(ctx)
}

func (d *returnDriver) prepare(ctx context.Context) error { return d.PrepareKafka(ctx, d.way.Prepare) }

func (d *returnDriver) copy(ctx context.Context) error {
	if d.needsDelivery() {
		return d.deliver(ctx)
	}
	if err := d.useUpProducerIDs(ctx); err != nil { // the copy's transactional ids must not get old ones either
		return err
	}
	copied, err := d.way.CatchUp(ctx, false)
	if err != nil {
		return err
	}
	return d.Update(ctx, func(r *meta.Return) {
		if copied.IsDone {
			writeback.Advance(r, writeback.PhaseDone)
		}
		copied.Change(r)
	})
}

// follow keeps Kafka caught up until the clients are ready to leave.
func (d *returnDriver) follow(ctx context.Context) error {
	for {
		open := d.openTwoPhase(ctx)
		d.roundBegan = d.Env.Node.Now()
		round, err := d.way.CatchUp(ctx, open == nil && !d.Ret.CopyOnly)
		d.round = round
		next := round.Change
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			d.awaited = nil // a timeout must name this error
			return err
		case round.IsDone && open != nil:
			d.Progress.Wait(open, true)
		case round.IsDone:
			next, err = d.nextStep(ctx)
		case round.Waiting != nil:
			d.awaited = round.Waiting
			d.Progress.Wait(d.awaited, false)
		default:
			d.Progress.Wait(nil, false)
		}
		if err != nil {
			return err
		}
		if next != nil {
			return d.Update(ctx, next)
		}
		isIdle := round.IsDone || round.Waiting != nil
		if isIdle && !host.Sleep(ctx, halts.RetryPause) {
			return ctx.Err()
		}
	}
}

// nextStep returns the change that takes a caught-up return toward its cutover, or nil to wait.
func (d *returnDriver) nextStep(ctx context.Context) (next running.Change, err error) {
	if open := d.openTwoPhase(ctx); open != nil { // one may have begun during the round
		d.Progress.Wait(open, true)
		return nil, nil
	}
	if d.Ret.HandoverAt == 0 { // Kafka may have gained a broker during the copy
		if err := d.useUpProducerIDs(ctx); err != nil {
			return nil, err
		}
	}
	if !d.hasFenced && !d.Ret.CopyOnly && d.Ret.HandoverAt == 0 {
		err := d.fenceReplaced(ctx) // the cutover then has only the newest ids left
		d.hasFenced = err == nil
		return nil, err
	}
	groups, err := d.Leaders.FindGroups(ctx, d.Mirror, d.Kafka, tasks.TopicsOf(d.Parts))
	if err = cmp.Or(d.CheckTopics(), err); err != nil {
		return nil, err
	}
	if hold, isAwaited := d.awaitAmendment(groups); isAwaited {
		return hold, nil
	}
	waiting := groups.Idle()
	if d.Ret.MoveClients && !d.Ret.CopyOnly {
		next, err = d.handOver(ctx, groups)
		if next != nil && d.Ret.ReleasedAt == 0 { // members that have left their groups would wait for whatever fails later
			err = d.checkKafkaForCutover(ctx, groups)
		}
		if err != nil {
			return nil, err
		}
		if next != nil {
			return next, nil
		}
		waiting = d.awaited
	} else if d.Ret.MoveClients {
		waiting = nil
	}
	d.Progress.Wait(waiting, true)
	if waiting != nil || d.Ret.CopyOnly {
		return d.releaseChanges(), nil
	}
	next, err = refreshGroupSettings(ctx, d.Kafka, d.Env.Node.Image(), d.Mirror, groups)
	if next != nil || err != nil {
		return next, err
	}
	if err := d.checkKafkaForCutover(ctx, groups); err != nil {
		return nil, err
	}
	if d.Ret.ReleasedAt > 0 {
		groups.Names, err = d.awaitDeparture(ctx) // a group may make its first commit meanwhile
		if err != nil || d.awaited != nil {
			d.Progress.Wait(d.awaited, true)
			return nil, err
		}
	}
	return func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.FencedAt = d.Env.Node.Now()
		if r.Undo == meta.UndoPossible { // without the old offsets, an abort would take all of Kafka's for added ones
			r.Committing = slices.Compact(planrecord.Sorted(slices.Concat(r.Committing, groups.Names)))
		}
	}, nil
}

// checkKafkaForCutover fails if Kafka would reject the final settings, or is not ready or too slow for the cutover.
func (d *returnDriver) checkKafkaForCutover(ctx context.Context, groups tasks.GroupSet) error {
	if err := d.CheckFinalSettings(ctx); err != nil {
		return err
	}
	return d.checkGroupsAndPause(ctx, groups)
}
