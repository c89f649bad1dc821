package kafkareturn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/broker/mirror/mirrorconfig"
	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/source"
)

const (
	// retryPause also lets a request with an unknown outcome reach Kafka before its log is read.
	retryPause = 500 * time.Millisecond
	// shortRound is the duration of a round after which the copy counts as caught up.
	shortRound       = time.Second
	eventKind        = "RETURN"
	restoreEventKind = "RESTORE_TO_SOURCE"
)

// driver carries out one phase of one version of a return.
type driver struct {
	*Service
	rec       *meta.MirrorRecord
	revision  meta.Revision
	id        string
	tasks     int // started so far
	ret       *meta.Return
	parts     []part
	kafka     source.Writer
	shown     *progress
	aborted   []string // transactional ids
	rehearsed bool
	paused    bool // before an abort

	compared *meta.Return // the last stored return that was equal to ret
	checked  *meta.Image  // the last image that had the topics of the plan

	awaited    error        // what a handover is waiting for
	preparedAt types.Millis // when this driver first had the nodes prepare their clients
	removed    removals
}

// drive repeats the phase until it succeeds, halts or is replaced.
func (svc *Service) drive(ctx context.Context, e *meta.Mirror) {
	d := &driver{Service: svc, id: svc.env.IDs.Fresh(), rec: e.Record, revision: e.ModRevision, ret: e.Record.Writing(), shown: svc.progressOf(e.ID, e.Record.Writing())}
	for _, t := range d.ret.Topics {
		d.parts = append(d.parts, partsOf(t)...)
	}
	d.shown.wait(nil, false)
	running := d.ret.Halted == "" && d.ret.Phase != meta.ReturnAborting
	phase, limit := ctx, mirrorconfig.Duration(d.ret.TimeoutMs)
	if isHandingOver(d.ret) { // writes continue, and a dead member's session must have time to end
		limit = max(limit, mirrorconfig.Duration(defaultTimeout))
	}
	if running && (d.ret.Phase == meta.ReturnDraining || isHandingOver(d.ret)) {
		var cancel context.CancelFunc
		phase, cancel = clock.WithTimeout(ctx, limit)
		defer cancel()
	}
	for previous := error(nil); ctx.Err() == nil; host.Sleep(ctx, retryPause) {
		err := d.attempt(phase)
		if err == nil || ctx.Err() != nil {
			return
		}
		if phase.Err() != nil {
			err = haltf(meta.HaltTimeout, "the cutover did not finish within %s: %w", limit, cmp.Or(d.awaited, previous, err))
		}
		if running && isPermanent(err) && d.update(ctx, func(r *meta.Return) { halt(r, err) }) == nil {
			return
		}
		previous = err
		if d.shown.wait(err, false) {
			svc.env.Logger.Warn("retrying a step of the "+d.operation(), "mirror", e.ID, "phase", d.ret.Phase, "err", err)
		}
	}
}

func partsOf(t meta.ReturnTopic) []part {
	parts := make([]part, len(t.Partitions))
	for n := range parts {
		parts[n] = part{TopicPartition: types.TopicPartition{Topic: t.Name, Partition: int32(n)}, ID: t.ID}
	}
	return parts
}

// isCurrent reports whether a stored return is the driver's. It compares each version only once.
func (d *driver) isCurrent(stored *meta.Return) bool {
	if stored != nil && stored != d.compared && sameReturn(stored, d.ret) {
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
	if _, err := d.run(ctx, taskQuiesce, nil); err != nil {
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
	case d.ret.Halted != "":
		return nil
	case restored && d.ret.ToSource != nil:
		return permanentf("the metadata was restored from a backup, so this restore may have finished since; check the source, and abort it with --force")
	case restored:
		return permanentf("the metadata was restored from a backup, so this return may have finished since; find out which cluster is the primary before you abort it")
	}
	if d.kafka, err = d.env.DialWriter(d.ret.Bootstrap, d.ret.ClientConfig, d.ret.ClusterID); err != nil {
		return err
	}
	defer d.kafka.Close()
	step := map[string]func(context.Context) error{
		meta.ReturnSaving: d.rehearseAndSave, meta.ReturnPreparing: d.prepare, meta.ReturnCopying: d.copy, meta.ReturnVerifying: d.follow,
		meta.ReturnDraining: d.cutOver, meta.ReturnRestoring: d.reopenKafka, meta.ReturnMirroring: d.afterCheck(d.becomeStandby),
	}[d.ret.Phase]
	if d.ret.ToSource != nil {
		step = d.restoreStep()
	}
	if step == nil {
		return permanentf("unknown phase %q", d.ret.Phase)
	}
	return step(ctx)
}

func (d *driver) run(ctx context.Context, kind string, parts []part) (report, error) {
	began := clock.Now(ctx)
	d.tasks++
	r, err := d.dispatch(ctx, d.rec.Name, task{Kind: kind, Revision: d.revision, Driver: d.id, Sequence: d.tasks, Parts: parts}, d.shown.observe)
	if d.ret.Phase == meta.ReturnDraining && len(parts) > 0 {
		d.env.Logger.Info("cutover step ended", "mirror", d.rec.Name, "step", kind, "partitions", len(parts), "took", clock.Since(ctx, began).Round(time.Millisecond))
	}
	return r, cmp.Or(err, r.failure())
}

// update changes the return unless somebody else has.
func (d *driver) update(ctx context.Context, change func(*meta.Return)) error {
	return d.updateMirror(ctx, func(rec *meta.MirrorRecord) { change(*d.slot(rec)) })
}

// slot returns the field of a mirror's record that holds the driver's return.
func (d *driver) slot(rec *meta.MirrorRecord) **meta.Return {
	if d.ret.ToSource != nil {
		return restoring.slot(rec)
	}
	return returning.slot(rec)
}

func (d *driver) updateMirror(ctx context.Context, change func(*meta.MirrorRecord)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var next *meta.Return
	err := d.env.Update(d.env.Ctx, d.rec.Name, func(rec *meta.MirrorRecord) error { // its own success cancels ctx
		if !sameReturn(*d.slot(rec), d.ret) {
			return errors.New("the return has changed")
		}
		next = d.ret.Clone()
		*d.slot(rec) = next
		change(rec)
		next.FitLevel(d.featureLevel())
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
				return permanentf("the staged copy of topic %s has been deleted or changed here; abort the restore and start a new one", t.Name)
			}
			return permanentf("topic %s has been deleted or given more partitions here; abort the return and start a new one, which keeps what was copied", t.Name)
		}
	}
	d.checked = image
	return nil
}

func (d *driver) copy(ctx context.Context) error {
	if err := d.padExposed(ctx); err != nil {
		return err
	}
	if _, err := d.run(ctx, taskCopy, d.parts); err != nil {
		return err
	}
	notes, err := d.keepOldOffsets(ctx)
	if err != nil {
		return err
	}
	return d.update(ctx, func(r *meta.Return) { r.Phase, r.Notes = meta.ReturnVerifying, append(r.Notes, notes...) })
}

// follow copies and verifies in rounds, until the rounds stop shrinking and the clients are ready to leave.
func (d *driver) follow(ctx context.Context) error {
	for previous := time.Duration(0); ; {
		began := clock.Now(ctx)
		verified, err := d.run(ctx, taskVerify, d.parts)
		if err = cmp.Or(err, checkRoom(d.ret, verified)); err != nil {
			return err
		}
		took := clock.Since(ctx, began)
		caughtUp := took < shortRound || previous > 0 && took > previous*3/4 && took < mirrorconfig.Duration(d.ret.TimeoutMs)/2
		previous = took
		if !caughtUp {
			d.shown.wait(nil, false)
			continue
		}
		groups, err := d.findGroups(ctx, d.rec, d.kafka, topicsOf(d.parts))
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
		if !host.Sleep(ctx, retryPause) {
			return ctx.Err()
		}
	}
}

// nextStep returns the change that takes a caught-up return toward its cutover, or nil to wait.
func (d *driver) nextStep(ctx context.Context, groups groupSet) (next func(*meta.Return), err error) {
	now, waiting := d.env.Node.Now(), groups.idle()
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
	// A new Kafka creates its offsets topic now, instead of during the pause.
	for _, g := range fetchPositions(ctx, d.kafka, groups.names, groups.shares, topicsOf(d.parts)) {
		if g.Err != nil {
			return nil, g.Err
		}
	}
	return func(r *meta.Return) {
		r.Phase, r.FencedAt = meta.ReturnDraining, now
		if r.Undo == meta.UndoPossible {
			r.Committing = slices.Compact(sorted(slices.Concat(r.Committing, groups.names)))
		}
	}, nil
}
