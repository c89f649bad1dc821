package driving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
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

// kind has the names and the storage of a return or a restore.
type kind struct {
	name, event string
	// topicChanged is the halt for a topic that has been deleted or grown here.
	topicChanged string
	slot         func(*meta.MirrorRecord) **meta.Return
}

// copier is the part of a driver that a return and a restore share. It prepares topics at Kafka, has the nodes copy
// to them, and stores the progress. It serves one phase of one version of the operation.
type copier struct {
	env     *host.Env
	leaders *tasks.Dispatcher
	kind    kind
	// replacesAll is set if every created topic may take the place of one at Kafka.
	replacesAll bool

	rec       *meta.MirrorRecord
	revision  meta.Revision
	id        string
	sequence  int // of the last task
	ret       *meta.Return
	parts     []tasks.Part
	kafka     source.Writer // valid within withKafka
	shown     *progress
	impostors map[string]int // how often each topic was deleted because a client had created it
	paused    bool           // before an abort
	// probeEnded is set once Kafka has the earlier values of ret.Probed again. The next update clears that list.
	probeEnded bool

	compared *meta.Return // the last stored return that was equal to ret
	checked  *meta.Image  // the last image that had the topics of the plan
	// differing are the replicas that cannot continue a renumbered copy.
	differing map[types.TopicPartition][]types.BrokerID
}

// repeat makes attempts until one succeeds, the operation halts or the driver is replaced.
func (d *copier) repeat(ctx context.Context, attempt func() error) {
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

func (d *copier) isRunning() bool { return d.ret.Halted == "" && d.ret.Phase != meta.ReturnAborting }

// quiesce begins an attempt. No broker may still be writing when a partition is given to its new leader.
// It reports whether the metadata has been restored from a backup since the operation began.
func (d *copier) quiesce(ctx context.Context) (restored bool, err error) {
	// Workers reject revisions below one that another controller has sent in between.
	e, exists := d.env.Node.Image().Mirror(d.rec.Name)
	if exists && d.isCurrent(e.Record.Writing()) {
		d.revision = e.ModRevision
	}
	_, err = d.run(ctx, tasks.Quiesce, nil)
	return d.ret.Restore != host.RestoreOf(d.env.Node.Image()), err
}

// isCurrent reports whether a stored return is the driver's. It compares each version only once.
func (d *copier) isCurrent(stored *meta.Return) bool {
	if stored != nil && stored != d.compared && reflect.DeepEqual(stored, d.ret) {
		d.compared = stored
	}
	return stored != nil && stored == d.compared
}

func (d *copier) run(ctx context.Context, kind string, parts []tasks.Part) (tasks.Report, error) {
	began := clock.Now(ctx)
	parts, err := d.chooseReplicas(ctx, kind, parts)
	if err != nil {
		return tasks.Report{}, err
	}
	d.sequence++
	r, err := d.leaders.Dispatch(ctx, d.rec.Name, tasks.Task{Kind: kind, Revision: d.revision, Driver: d.id,
		Sequence: d.sequence, Parts: parts}, d.shown.observe)
	if kind != tasks.Guard { // no other replica cures what it finds
		d.retryOnOtherReplicas(r.Results)
	}
	if d.ret.Phase == meta.ReturnDraining && len(parts) > 0 {
		d.env.Logger.Info("cutover step ended", "mirror", d.rec.Name, "step", kind, "partitions", len(parts),
			"took", clock.Since(ctx, began).Round(time.Millisecond))
	}
	return r, cmp.Or(err, r.Failure())
}

// update changes the return unless somebody else has.
func (d *copier) update(ctx context.Context, change func(*meta.Return)) error {
	return d.updateMirror(ctx, func(rec *meta.MirrorRecord) { change(*d.kind.slot(rec)) })
}

func (d *copier) updateMirror(ctx context.Context, change func(*meta.MirrorRecord)) error {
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
		if d.probeEnded {
			next.Probed = nil
		}
		change(rec)
		next.Notes = d.shown.remarks.after(next.Notes)
		if next.Phase == meta.ReturnMirroring {
			rec.NoteRenumbered(next)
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
func (d *copier) checkTopics() error {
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
