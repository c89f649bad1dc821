package driving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// step is the work of one phase. It ends by storing the next version of the operation, which gets a new driver.
type step func(context.Context) error

// change is applied to the stored return or restore.
type change func(*meta.Return)

// kind has the names and the storage of a return or a restore.
type kind struct {
	name, event string
	// topicChanged is the halt for a topic that has been deleted or grown here.
	topicChanged string
	slot         func(*meta.MirrorRecord) **meta.Return
}

var (
	returnKind = kind{
		name: "return to Kafka", event: "RETURN",
		topicChanged: "topic %s has been deleted or given more partitions here; " +
			"abort the return and start a new one, which keeps what was copied",
		slot: func(rec *meta.MirrorRecord) **meta.Return { return &rec.Return },
	}
	restoreKind = kind{
		name: "restore at Kafka", event: "RESTORE_TO_SOURCE",
		topicChanged: "the temporary copy of topic %s has been deleted or changed here; abort the restore and start a new one",
		slot:         func(rec *meta.MirrorRecord) **meta.Return { return &rec.SourceRestore },
	}
)

// operation is one stored version of a return or a restore. It sends tasks to the nodes, and stores the next version.
type operation struct {
	env     *host.Env
	leaders *tasks.Dispatcher
	rec     *meta.MirrorRecord
	ret     *meta.Return
	parts   []tasks.Part
	kafka   source.Writer // valid within withKafka
	shown   *progress
	// onUpdate, if set, completes every change before it is stored.
	onUpdate func(*meta.MirrorRecord, *meta.Return)

	kind     kind
	revision meta.Revision
	id       string
	sequence int  // of the last task
	paused   bool // before an abort

	compared *meta.Return // the last stored return that was equal to ret
	checked  *meta.Image  // the last image that had the topics of the plan
}

// repeat makes attempts until one succeeds, the operation halts or the driver is replaced.
func (d *operation) repeat(ctx context.Context, attempt func() error) {
	d.shown.wait(nil, false)
	for ; ctx.Err() == nil; host.Sleep(ctx, halts.RetryPause) {
		err := attempt()
		if err == nil || ctx.Err() != nil {
			return
		}
		if d.isRunning() && halts.IsPermanent(err) && d.update(ctx, func(r *meta.Return) { halt(r, err) }) == nil {
			return
		}
		if d.shown.wait(err, false) {
			d.env.Logger.Warn("retrying a step of the "+d.kind.name, "mirror", d.rec.Name, "phase", d.ret.Phase, "err", err)
		}
	}
}

// isRunning reports whether the operation is neither halted nor being aborted.
func (d *operation) isRunning() bool { return d.ret.Halted == "" && d.ret.Phase != meta.ReturnAborting }

// quiesce begins an attempt. No broker may still be writing when a partition is given to its new leader.
// It reports whether the metadata has been restored from a backup since the operation began.
func (d *operation) quiesce(ctx context.Context) (restored bool, err error) {
	// Workers reject revisions below one that another controller has sent in between.
	e, exists := d.env.Node.Image().Mirror(d.rec.Name)
	if exists && d.isCurrent(e.Record.Writing()) {
		d.revision = e.ModRevision
	}
	_, err = d.run(ctx, tasks.Quiesce, nil)
	return d.ret.Restore != host.RestoreOf(d.env.Node.Image()), err
}

// isCurrent reports whether a stored return is the driver's. It compares each version only once.
func (d *operation) isCurrent(stored *meta.Return) bool {
	if stored != nil && stored != d.compared && reflect.DeepEqual(stored, d.ret) {
		d.compared = stored
	}
	return stored != nil && stored == d.compared
}

// run has the nodes carry out a task, and fails if it has failed for any part.
func (d *operation) run(ctx context.Context, kind string, parts []tasks.Part) (tasks.Report, error) {
	r, err := d.dispatch(ctx, kind, parts)
	return r, cmp.Or(err, r.Failure())
}

// dispatch is run, but leaves the errors of single parts in the report.
func (d *operation) dispatch(ctx context.Context, kind string, parts []tasks.Part) (tasks.Report, error) {
	began := clock.Now(ctx)
	d.sequence++
	r, err := d.leaders.Dispatch(ctx, d.rec.Name, tasks.Task{Kind: kind, Revision: d.revision, Driver: d.id,
		Sequence: d.sequence, Parts: parts}, d.shown.observe)
	if d.ret.Phase == meta.ReturnDraining && len(parts) > 0 {
		d.env.Logger.Info("cutover step ended", "mirror", d.rec.Name, "step", kind, "partitions", len(parts),
			"took", clock.Since(ctx, began).Round(time.Millisecond))
	}
	return r, err
}

// update changes the return unless somebody else has.
func (d *operation) update(ctx context.Context, change change) error {
	return d.updateMirror(ctx, func(rec *meta.MirrorRecord) { change(*d.kind.slot(rec)) })
}

// updateMirror is update for a change that also concerns the rest of the mirror's record.
func (d *operation) updateMirror(ctx context.Context, change func(*meta.MirrorRecord)) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var next *meta.Return
	err := d.env.Update(d.env.Ctx, d.rec.Name, func(rec *meta.MirrorRecord) error { // its own success cancels ctx
		if !reflect.DeepEqual(*d.kind.slot(rec), d.ret) {
			return errors.New("the return has changed")
		}
		next = d.ret.Clone()
		*d.kind.slot(rec) = next
		change(rec)
		next.Notes = d.shown.remarks.after(next.Notes)
		if d.onUpdate != nil {
			d.onUpdate(rec, next)
		}
		if !next.Active() {
			next.ClientConfig, next.MirrorConfig = nil, nil
		}
		return nil
	})
	if err == nil && (next.Phase != d.ret.Phase || next.Halted != d.ret.Halted) {
		message := fmt.Sprintf("%s cluster %s, plan %s: %s", d.kind.name, next.ClusterID, next.Plan, next.Phase)
		if next.Halted != "" {
			message += ", halted: " + next.Halted
		}
		d.env.Emit(status.Event{At: d.env.Node.Now(), Mirror: d.rec.Name, Kind: d.kind.event, Partition: -1,
			From: types.NoOffset, To: types.NoOffset, Message: message})
	}
	return err
}

// checkTopics fails if the local topics are no longer those of the plan.
func (d *operation) checkTopics() error {
	image := d.env.Node.Image()
	if d.checked != nil && image.SameTopics(d.checked) {
		return nil
	}
	for _, t := range d.ret.Topics {
		if now, ok := image.Topic(t.ID); !ok || int(now.Record.Partitions) != len(t.Partitions) {
			return halts.Outdatedf(d.kind.topicChanged, t.Name)
		}
	}
	d.checked = image
	return nil
}

// fencedParts returns the partitions that the return has fenced here.
func (d *operation) fencedParts() []tasks.Part {
	image := d.env.Node.Image()
	return slices.DeleteFunc(slices.Clone(d.parts), func(p tasks.Part) bool {
		rec, _ := image.Partition(p.ID, p.Partition)
		return !tasks.IsFenced(rec, d.ret)
	})
}

// settlePause lets a request that was cut off by an abort reach Kafka.
const settlePause = 2 * time.Second

// letRequestsLand begins an abort, because the operation's last request may still be on its way. It waits only once.
func (d *operation) letRequestsLand(ctx context.Context) error {
	if !d.paused && !host.Sleep(ctx, settlePause) {
		return ctx.Err()
	}
	d.paused = true
	return nil
}
