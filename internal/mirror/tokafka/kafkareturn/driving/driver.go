package driving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/planrecord"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

const (
	// shortRound is the duration of a round after which the copy counts as caught up.
	shortRound       = time.Second
	eventKind        = "RETURN"
	restoreEventKind = "RESTORE_TO_SOURCE"
)

// driver carries out one phase of one version of a return.
type driver struct {
	env      *host.Env
	peers    *peer.Router
	leaders  *tasks.Dispatcher
	failback Failback
	routes   Routes
	history  localstate.History

	rec       *meta.MirrorRecord
	revision  meta.Revision
	id        string
	sequence  int // of the last task
	ret       *meta.Return
	parts     []tasks.Part
	kafka     source.Writer
	shown     *progress
	aborted   []string       // transactional ids
	impostors map[string]int // how often each topic was deleted because a client had created it
	rehearsed bool
	paused    bool // before an abort

	compared *meta.Return // the last stored return that was equal to ret
	checked  *meta.Image  // the last image that had the topics of the plan

	awaited    error        // what a handover is waiting for
	preparedAt types.Millis // when this driver first had the nodes prepare their clients
	removed    removals

	// differing are the replicas that cannot continue a renumbered copy.
	differing map[types.TopicPartition][]types.BrokerID
}

// Drive repeats the phase until it succeeds, halts or is replaced.
func (svc *Service) Drive(ctx context.Context, e *meta.Mirror) {
	d := &driver{env: svc.env, peers: svc.peers, leaders: tasks.NewDispatcher(svc.env, svc.peers),
		failback: svc.failback, routes: svc.routes, history: svc.history,
		id: svc.env.IDs.Fresh(), rec: e.Record, revision: e.ModRevision, ret: e.Record.Writing(),
		impostors: map[string]int{}, shown: svc.progressOf(e.ID, e.Record.Writing())}
	for _, t := range d.ret.Topics {
		d.parts = append(d.parts, tasks.PartsOf(t)...)
	}
	d.shown.wait(nil, false)
	running := d.ret.Halted == "" && d.ret.Phase != meta.ReturnAborting
	phase, limit := ctx, mirrorconfig.Duration(d.ret.TimeoutMs)
	if IsHandingOver(d.ret) { // writes continue, and a dead member's session must have time to end
		limit = max(limit, mirrorconfig.Duration(planrecord.DefaultTimeout))
	}
	if running && (d.ret.Phase == meta.ReturnDraining || IsHandingOver(d.ret)) {
		var cancel context.CancelFunc
		phase, cancel = clock.WithTimeout(ctx, limit)
		defer cancel()
	}
	for previous := error(nil); ctx.Err() == nil; host.Sleep(ctx, halts.RetryPause) {
		err := d.attempt(phase)
		if err == nil || ctx.Err() != nil {
			return
		}
		if phase.Err() != nil {
			err = halts.Errorf(meta.HaltTimeout, "the cutover did not finish within %s: %w", limit,
				cmp.Or(d.awaited, previous, err))
		}
		if running && halts.IsPermanent(err) && d.update(ctx, func(r *meta.Return) { halt(r, err) }) == nil {
			return
		}
		previous = err
		if d.shown.wait(err, false) {
			svc.env.Logger.Warn("retrying a step of the "+d.operation(), "mirror", e.ID, "phase", d.ret.Phase, "err", err)
		}
	}
}

// isCurrent reports whether a stored return is the driver's. It compares each version only once.
func (d *driver) isCurrent(stored *meta.Return) bool {
	if stored != nil && stored != d.compared && planrecord.Equal(stored, d.ret) {
		d.compared = stored
	}
	return stored != nil && stored == d.compared
}

func (d *driver) operation() string {
	if d.ret.ToSource != nil {
		return "restore at Kafka"
	}
	return "return to Kafka"
}

func (d *driver) attempt(ctx context.Context) (err error) {
	// Workers reject revisions below one that another controller has sent in between.
	e, exists := d.env.Node.Image().Mirror(d.rec.Name)
	unchanged := exists && d.isCurrent(e.Record.Writing())
	if unchanged {
		d.revision = e.ModRevision
	}
	// No broker may still be writing when a partition is given to its new leader.
	if _, err := d.run(ctx, tasks.Quiesce, nil); err != nil {
		return err
	}
	restored := d.ret.Restore != host.RestoreOf(d.env.Node.Image())
	switch {
	case d.ret.Phase == meta.ReturnAborting && d.ret.ToSource != nil:
		return d.abortRestore(ctx, restored)
	case d.ret.Phase == meta.ReturnAborting:
		return d.abort(ctx, restored)
	case d.ret.Halted != "" && d.ret.Phase == meta.ReturnDraining && !restored:
		return d.reopen(ctx)
	case d.ret.Halted != "" && !restored:
		return d.protectHalted(ctx)
	case d.ret.Halted != "":
		return nil
	case restored && d.ret.ToSource != nil:
		return halts.Outdatedf("the metadata was restored from a backup, so this restore may have finished since; " +
			"check the source, and abort it with --force")
	case restored:
		return halts.Outdatedf("the metadata was restored from a backup, so this return may have finished since; " +
			"find out which cluster is the primary before you abort it")
	}
	if d.kafka, err = d.env.DialWriter(d.ret.Bootstrap, d.ret.ClientConfig, d.ret.ClusterID); err != nil {
		return err
	}
	defer d.kafka.Close()
	step := map[meta.ReturnPhase]func(context.Context) error{
		meta.ReturnSaving: d.rehearseAndSave, meta.ReturnPreparing: d.prepare, meta.ReturnCopying: d.copy, meta.ReturnVerifying: d.follow,
		meta.ReturnDraining: d.cutOver, meta.ReturnRestoring: d.reopenKafka, meta.ReturnMirroring: d.afterCheck(d.becomeStandby),
	}[d.ret.Phase]
	if d.ret.ToSource != nil {
		step = d.restoreStep()
	}
	if step == nil {
		return halts.Outdatedf("unknown phase %q", d.ret.Phase)
	}
	return d.beforeHalt(ctx, d.guarded(ctx, step))
}

func (d *driver) run(ctx context.Context, kind string, parts []tasks.Part) (tasks.Report, error) {
	began := clock.Now(ctx)
	parts, err := d.chooseReplicas(ctx, kind, parts)
	if err != nil {
		return tasks.Report{}, err
	}
	d.sequence++
	r, err := d.leaders.Dispatch(ctx, d.rec.Name, tasks.Task{Kind: kind, Revision: d.revision, Driver: d.id,
		Sequence: d.sequence, Parts: parts}, d.shown.observe)
	d.retryOnOtherReplicas(r.Results)
	if d.ret.Phase == meta.ReturnDraining && len(parts) > 0 {
		d.env.Logger.Info("cutover step ended", "mirror", d.rec.Name, "step", kind, "partitions", len(parts), "took", clock.Since(ctx, began).Round(time.Millisecond))
	}
	return r, cmp.Or(err, r.Failure())
}

// update changes the return unless somebody else has.
func (d *driver) update(ctx context.Context, change func(*meta.Return)) error {
	return d.updateMirror(ctx, func(rec *meta.MirrorRecord) { change(*d.slot(rec)) })
}

// slot returns the field of a mirror's record that holds the driver's return.
func (d *driver) slot(rec *meta.MirrorRecord) **meta.Return {
	if d.ret.ToSource != nil {
		return &rec.SourceRestore
	}
	return &rec.Return
}

func (d *driver) updateMirror(ctx context.Context, change func(*meta.MirrorRecord)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var next *meta.Return
	err := d.env.Update(d.env.Ctx, d.rec.Name, func(rec *meta.MirrorRecord) error { // its own success cancels ctx
		if !planrecord.Equal(*d.slot(rec), d.ret) {
			return errors.New("the return has changed")
		}
		next = d.ret.Clone()
		*d.slot(rec) = next
		change(rec)
		next.Notes = d.shown.remarks.after(next.Notes)
		if next.Phase == meta.ReturnMirroring {
			rec.NoteRenumbered(next)
		}
		next.FitLevel(localstate.FeatureLevel(d.env))
		if !next.Active() {
			next.ClientConfig, next.MirrorConfig = nil, nil
		}
		return nil
	})
	if err == nil && (next.Phase != d.ret.Phase || next.Halted != d.ret.Halted) {
		message := fmt.Sprintf("%s cluster %s, plan %s: %s", d.operation(), next.ClusterID, next.Plan, next.Phase)
		if next.Halted != "" {
			message += ", halted: " + next.Halted
		}
		kind := eventKind
		if next.ToSource != nil {
			kind = restoreEventKind
		}
		d.env.Emit(status.Event{At: d.env.Node.Now(), Mirror: d.rec.Name, Kind: kind, Partition: -1, From: types.NoOffset, To: types.NoOffset, Message: message})
	}
	return err
}

// checkTopics fails if the local topics are no longer those of the plan.
func (d *driver) checkTopics() error {
	image := d.env.Node.Image()
	if d.checked != nil && image.SameTopics(d.checked) {
		return nil
	}
	for _, t := range d.ret.Topics {
		if now, ok := image.Topic(t.ID); !ok || int(now.Record.Partitions) != len(t.Partitions) {
			if t.Past != nil {
				return halts.Outdatedf("the staged copy of topic %s has been deleted or changed here; "+
					"abort the restore and start a new one", t.Name)
			}
			return halts.Outdatedf("topic %s has been deleted or given more partitions here; "+
				"abort the return and start a new one, which keeps what was copied", t.Name)
		}
	}
	d.checked = image
	return nil
}

func (d *driver) copy(ctx context.Context) error {
	if sparse := d.sparseParts(); len(sparse) > 0 {
		return d.copySparse(ctx, sparse)
	}
	if err := d.padExposed(ctx); err != nil {
		return err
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
func (d *driver) follow(ctx context.Context) error {
	for previous := time.Duration(0); ; {
		began := clock.Now(ctx)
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
		next, err := d.nextStep(ctx, groups)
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
func (d *driver) nextStep(ctx context.Context, groups tasks.GroupSet) (next func(*meta.Return), err error) {
	if open := d.openTwoPhase(ctx); open != nil {
		d.shown.wait(open, true)
		return nil, nil
	}
	now, waiting := d.env.Node.Now(), groups.Idle()
	if d.ret.MoveClients && !d.ret.CopyOnly {
		if next, err = d.handOver(ctx, groups); next != nil || err != nil {
			return next, err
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
	if err := d.checkFinalSettings(ctx); err != nil {
		return nil, err
	}
	// A new Kafka creates its offsets topic now, instead of during the pause.
	for _, g := range kafkastate.FetchPositions(ctx, d.kafka, groups.Names, groups.Shares, tasks.TopicsOf(d.parts)) {
		if g.Err != nil {
			return nil, g.Err
		}
	}
	return func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.FencedAt = now
		if r.Undo == meta.UndoPossible {
			r.Committing = slices.Compact(planrecord.Sorted(slices.Concat(r.Committing, groups.Names)))
		}
	}, nil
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
