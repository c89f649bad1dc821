package driving

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// shortRound is the duration of a round after which the copy counts as caught up.
const shortRound = time.Second

var returnKind = kind{
	name: "return to Kafka", event: "RETURN",
	topicChanged: "topic %s has been deleted or given more partitions here; " +
		"abort the return and start a new one, which keeps what was copied",
	slot: func(rec *meta.MirrorRecord) **meta.Return { return &rec.Return },
}

// returnDriver carries out one phase of a return.
type returnDriver struct {
	*copier
	peers    *peer.Router
	failback Failback
	routes   Routes
	tails    Tails

	rehearsed  bool
	isGuarded  bool         // guardRecords has passed
	aborted    []string     // transactional ids
	awaited    error        // what a handover is waiting for
	preparedAt types.Millis // when this driver first had the nodes prepare their clients
	hasFranzGo bool         // a franz-go producer has written during the handover
	roundBegan types.Millis
	removed    removals
	rollCall   rollCall
}

func (d *returnDriver) steps() map[meta.ReturnPhase]step {
	return map[meta.ReturnPhase]step{
		meta.ReturnSaving:    d.rehearseAndSave,
		meta.ReturnPreparing: d.prepare,
		meta.ReturnCopying:   d.guarded(d.copy),
		meta.ReturnVerifying: d.guarded(d.follow),
		meta.ReturnDraining:  d.cutOver,
		meta.ReturnRestoring: d.reopenKafka,
		meta.ReturnMirroring: d.afterCheck(d.checkOutcome, d.becomeStandby),
	}
}

// drive carries out the phase. A repeated roll call has to wait for further sessions to end, so it gets more time.
func (d *returnDriver) drive(ctx context.Context) {
	for d.driveWithinLimit(ctx) {
		host.Sleep(ctx, halts.RetryPause) // as between any two attempts
	}
}

// driveWithinLimit limits the time of the phases that disturb clients. It halts the return when that time is up, unless
// the roll call has been repeated meanwhile, which it reports.
func (d *returnDriver) driveWithinLimit(ctx context.Context) (repeated bool) {
	phase, limit := ctx, mirrorconfig.Duration(d.ret.TimeoutMs)
	if IsHandingOver(d.ret) { // writes continue, and a dead member's session must have time to end
		limit = max(limit, mirrorconfig.Duration(planrecord.DefaultTimeout))
	}
	if d.isRunning() && (d.ret.Phase == meta.ReturnDraining || IsHandingOver(d.ret)) {
		var cancel context.CancelFunc
		phase, cancel = clock.WithTimeout(ctx, limit)
		defer cancel()
	}
	repeats := d.rollCall.repeats
	var previous error
	d.repeat(ctx, func() error {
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
	restored, err := d.quiesce(ctx)
	run, known := d.steps()[d.ret.Phase]
	switch {
	case err != nil:
		return err
	case d.ret.Phase == meta.ReturnAborting:
		return d.abort(ctx, restored)
	case d.ret.Halted != "" && restored:
		return nil
	case d.ret.Halted != "" && d.ret.Phase == meta.ReturnDraining:
		return d.reopen(ctx)
	case d.ret.Halted != "":
		return d.protectHalted(ctx)
	case restored:
		return halts.Outdatedf("the metadata was restored from a backup, so this return may have finished since; " +
			"find out which cluster is the primary before you abort it")
	case !known:
		return halts.Outdatedf("unknown phase %q", d.ret.Phase)
	}
	return d.withKafka(ctx, run)
}

// rehearseAndSave is the first phase of a return. The preview has named what cannot be rehearsed.
func (d *returnDriver) rehearseAndSave(ctx context.Context) error {
	if !d.rehearsed {
		if _, err := d.rehearse(ctx, d.ret.Topics); err != nil {
			return err
		}
	}
	d.rehearsed = true
	return d.save(ctx)
}

func (d *returnDriver) copy(ctx context.Context) error {
	if d.needsDelivery() {
		return d.deliver(ctx)
	}
	if sparse := d.sparseParts(); len(sparse) > 0 {
		return d.copySparse(ctx, sparse)
	}
	if _, err := d.run(ctx, tasks.Copy, d.parts); err != nil {
		return err
	}
	notes, err := d.keepOldOffsets(ctx)
	if err != nil {
		return err
	}
	return d.update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.Notes = append(r.Notes, notes...)
	})
}

// follow copies and verifies in rounds, until the rounds stop shrinking and the clients are ready to leave.
func (d *returnDriver) follow(ctx context.Context) error {
	for previous := time.Duration(0); ; {
		began := clock.Now(ctx)
		d.roundBegan = d.env.Node.Now()
		verified, err := d.run(ctx, tasks.Verify, d.parts)
		if err = cmp.Or(err, checkRoom(d.ret, verified)); err != nil {
			return err
		}
		took := clock.Since(ctx, began)
		caughtUp := took < shortRound || previous > 0 && took > previous*3/4 && took < mirrorconfig.Duration(d.ret.TimeoutMs)/2
		d.shown.endRound(previous > 0 && took >= previous && !caughtUp)
		previous = took
		if !caughtUp {
			d.shown.wait(nil, false)
			continue
		}
		groups, err := d.leaders.FindGroups(ctx, d.rec, d.kafka, tasks.TopicsOf(d.parts))
		if err = cmp.Or(d.checkTopics(), err); err != nil {
			return err
		}
		next, err := d.nextStep(ctx, verified, groups)
		if err != nil {
			return err
		}
		if next != nil {
			return d.update(ctx, next)
		}
		if !host.Sleep(ctx, halts.RetryPause) {
			return ctx.Err()
		}
	}
}

// nextStep returns the change that takes a caught-up return toward its cutover, or nil to wait.
func (d *returnDriver) nextStep(
	ctx context.Context, round tasks.Report, groups tasks.GroupSet,
) (next func(*meta.Return), err error) {
	if open := d.openTwoPhase(ctx); open != nil {
		d.shown.wait(open, true)
		return nil, nil
	}
	if !d.ret.CopyOnly && d.ret.ReleasedAt == 0 { // members that have left must not wait for this
		next, d.awaited, err = d.approachEpochs(ctx, round)
		if next != nil || d.awaited != nil || err != nil {
			d.shown.wait(d.awaited, false)
			return next, err
		}
	}
	if !d.isGuarded && !d.ret.CopyOnly && d.ret.HandoverAt == 0 {
		if err := d.fenceReplaced(ctx); err != nil { // the cutover then has only the newest ids left
			return nil, err
		}
		return nil, d.guardRecords(ctx) // another round copies what has been written meanwhile
	}
	waiting := groups.Idle()
	if d.ret.MoveClients && !d.ret.CopyOnly {
		next, err = d.handOver(ctx, groups)
		if next != nil && d.ret.ReleasedAt == 0 { // members that have left their groups would wait for whatever fails later
			err = d.checkKafkaForCutover(ctx, groups)
		}
		if err != nil {
			return nil, err
		}
		if next != nil {
			return next, nil
		}
		waiting = d.awaited
	} else if d.ret.MoveClients {
		waiting = nil
	}
	d.shown.wait(waiting, true)
	if waiting != nil || d.ret.CopyOnly {
		return nil, nil
	}
	next, err = refreshGroupSettings(ctx, d.kafka, d.env.Node.Image(), d.rec, groups)
	if next != nil || err != nil {
		return next, err
	}
	if err := d.checkKafkaForCutover(ctx, groups); err != nil {
		return nil, err
	}
	if d.ret.ReleasedAt > 0 {
		groups.Names, err = d.awaitDeparture(ctx) // a group may make its first commit meanwhile
		if err != nil || d.awaited != nil {
			d.shown.wait(d.awaited, true)
			return nil, err
		}
	}
	return func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.FencedAt = d.env.Node.Now()
		r.Committing = slices.Compact(planrecord.Sorted(slices.Concat(r.Committing, groups.Names)))
	}, nil
}

// checkKafkaForCutover fails if Kafka would reject the final settings, or has no coordinator for a group.
// A new Kafka creates its offsets topic now, instead of during the pause.
func (d *returnDriver) checkKafkaForCutover(ctx context.Context, groups tasks.GroupSet) error {
	if err := d.checkFinalSettings(ctx); err != nil {
		return err
	}
	for _, g := range kafkastate.FetchPositions(ctx, d.kafka, groups.Names, groups.Shares, tasks.TopicsOf(d.parts)) {
		if g.Err != nil {
			return g.Err
		}
	}
	return nil
}

// guardRecords fails if this cluster would lose a committed record by following Kafka. It leaves out the topics whose
// local logs go to the vault whole.
func (d *returnDriver) guardRecords(ctx context.Context) error {
	kept := slices.DeleteFunc(slices.Clone(d.parts), func(p tasks.Part) bool { return d.ret.Topic(p.Topic).Recopy })
	_, err := d.run(ctx, tasks.Guard, kept)
	d.isGuarded = err == nil
	return err
}

// checkRoom fails if a compacted topic has outgrown its size limit since the preview.
func checkRoom(ret *meta.Return, verified tasks.Report) error {
	var full []string
	for _, r := range verified.Results {
		t := ret.Topic(r.Topic)
		if t == nil { // an interrupted task did not reach the partition
			continue
		}
		if room := t.Partitions[r.Partition].Room; room > 0 && r.Added > room && !t.MayExpire {
			full = append(full, r.Topic)
		}
	}
	if len(full) == 0 {
		return nil
	}
	return halts.Outdatedf("Kafka would delete live keys of %s: the logs outgrew retention.bytes while compaction was "+
		"suspended; raise it on the topics here, "+
		"abort the return and start a new one, or accept the loss with --allow-expiry", phrase.Names(full))
}
