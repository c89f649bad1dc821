package running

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
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// Step is the work of one phase. It ends by storing the next version of the operation, which gets a new driver.
type Step func(context.Context) error

// Change is applied to the stored return or restore.
type Change func(*meta.Return)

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

// Operation is one stored version of a return or a restore. It sends tasks to the nodes, and stores the next version.
type Operation struct {
	Env      *host.Env
	Leaders  *tasks.Dispatcher
	Mirror   *meta.MirrorRecord
	Ret      *meta.Return
	Parts    []tasks.Part
	Kafka    source.Writer // valid within WithKafka
	Progress *Progress
	// OnUpdate, if set, completes every change before it is stored.
	OnUpdate func(*meta.MirrorRecord, *meta.Return)

	kind     kind
	revision meta.Revision
	id       string
	sequence int  // of the last task
	paused   bool // before an abort
	isApart  bool // it is stored as the mirror's follower
	// intercept, if set, gets the changes instead of the store.
	intercept func(Change)
	isInStep  bool // within WithKafka

	compared *meta.Return // the last stored return that was equal to Ret
	checked  *meta.Image  // the last image that had the topics of the plan
}

// Repeat makes attempts until one succeeds, the operation halts or the driver is replaced.
func (d *Operation) Repeat(ctx context.Context, attempt func() error) {
	d.Progress.Wait(nil, false)
	for ; ctx.Err() == nil; host.Sleep(ctx, halts.RetryPause) {
		err := attempt()
		if err == nil || ctx.Err() != nil {
			return
		}
		if d.IsRunning() && halts.IsPermanent(err) && d.Update(ctx, func(r *meta.Return) { Halt(r, err) }) == nil {
			return
		}
		if d.Progress.Wait(err, false) {
			d.Env.Logger.Warn("retrying a step of the "+d.kind.name, "mirror", d.Mirror.Name, "phase", d.Ret.Phase, "err", err)
		}
	}
}

// IsRunning reports whether the operation is neither halted nor being aborted.
func (d *Operation) IsRunning() bool { return d.Ret.Halted == "" && d.Ret.Phase != meta.ReturnAborting }

// Quiesce begins an attempt. No broker may still be writing when a partition is given to its new leader.
// It reports whether the metadata has been restored from a backup since the operation began.
func (d *Operation) Quiesce(ctx context.Context) (restored bool, err error) {
	// Workers reject revisions below one that another controller has sent in between.
	e, exists := d.Env.Node.Image().Mirror(d.Mirror.Name)
	if exists && d.IsCurrent(e.Record.WithFollower().Writing()) {
		d.revision = e.ModRevision
	}
	_, err = d.Run(ctx, tasks.Quiesce, nil)
	return d.Ret.Restore != host.RestoreOf(d.Env.Node.Image()), err
}

// IsCurrent reports whether a stored return is the driver's. It compares each version only once.
func (d *Operation) IsCurrent(stored *meta.Return) bool {
	if stored != nil && stored != d.compared && reflect.DeepEqual(stored, d.Ret) {
		d.compared = stored
	}
	return stored != nil && stored == d.compared
}

// Run has the nodes carry out a task, and fails if it has failed for any part.
func (d *Operation) Run(ctx context.Context, kind string, parts []tasks.Part) (tasks.Report, error) {
	r, err := d.Dispatch(ctx, kind, parts)
	return r, cmp.Or(err, r.Failure())
}

// Dispatch is Run, but leaves the errors of single parts in the report.
func (d *Operation) Dispatch(ctx context.Context, kind string, parts []tasks.Part) (tasks.Report, error) {
	return d.DispatchTask(ctx, tasks.Task{Kind: kind, Parts: parts})
}

// DispatchTask is Dispatch for a task with further options.
func (d *Operation) DispatchTask(ctx context.Context, t tasks.Task) (tasks.Report, error) {
	began := clock.Now(ctx)
	d.sequence++
	t.Revision, t.Driver, t.Sequence = d.revision, d.id, d.sequence
	r, err := d.Leaders.Dispatch(ctx, d.Mirror.Name, t, d.Progress.Observe)
	if d.Ret.Phase == meta.ReturnDraining && len(t.Parts) > 0 {
		d.Env.Logger.Info("cutover step ended", "mirror", d.Mirror.Name, "step", t.Kind, "partitions", len(t.Parts),
			"took", clock.Since(ctx, began).Round(time.Millisecond))
	}
	return r, err
}

// Update changes the return unless somebody else has.
func (d *Operation) Update(ctx context.Context, change Change) error {
	if d.intercept != nil {
		d.intercept(change)
		return nil
	}
	return d.UpdateMirror(ctx, func(rec *meta.MirrorRecord) { change(*d.kind.slot(rec)) })
}

// UpdateMirror is Update for a change that also concerns the rest of the mirror's record.
func (d *Operation) UpdateMirror(ctx context.Context, change func(*meta.MirrorRecord)) error {
	if err := cmp.Or(ctx.Err(), d.checkOwnWrites()); err != nil {
		return err
	}
	var next *meta.Return
	err := d.Env.Update(d.Env.Ctx, d.Mirror.Name, func(rec *meta.MirrorRecord) error { // its own success cancels ctx
		if d.isApart { // the change finds it where a return is
			stored := rec.Return
			rec.Return = rec.Follower
			defer func() { rec.Return, rec.Follower = stored, rec.Return }()
		}
		if !reflect.DeepEqual(*d.kind.slot(rec), d.Ret) {
			return errors.New("the return has changed")
		}
		next = d.Ret.Clone()
		*d.kind.slot(rec) = next
		change(rec)
		d.recordUnanswered(next)
		next.Notes = d.Progress.Remarks.after(next.Notes)
		if d.OnUpdate != nil {
			d.OnUpdate(rec, next)
		}
		if !next.Active() {
			next.ClientConfig, next.MirrorConfig = nil, nil
		}
		return nil
	})
	if err == nil && (next.Phase != d.Ret.Phase || next.Halted != d.Ret.Halted) {
		message := fmt.Sprintf("%s cluster %s, plan %s: %s", d.kind.name, next.ClusterID, next.Plan, next.Phase)
		if next.Halted != "" {
			message += ", halted: " + next.Halted
		}
		d.Env.Emit(status.Event{At: d.Env.Node.Now(), Mirror: d.Mirror.Name, Kind: d.kind.event, Partition: -1,
			From: types.NoOffset, To: types.NoOffset, Message: message})
	}
	return err
}

// CheckTopics fails if the local topics are no longer those of the plan. Until its cutover, a return amends its plan instead.
func (d *Operation) CheckTopics() error {
	if d.Ret.Following != nil && d.Ret.Phase.IsBeforeCutover() {
		return nil
	}
	image := d.Env.Node.Image()
	if d.checked != nil && image.SameTopics(d.checked) {
		return nil
	}
	for _, t := range d.Ret.Topics {
		if now, ok := image.Topic(t.ID); !ok || int(now.Record.Partitions) != len(t.Partitions) {
			return halts.Outdatedf(d.kind.topicChanged, t.Name)
		}
	}
	d.checked = image
	return nil
}

// FencedParts returns the partitions that the return has fenced here.
func (d *Operation) FencedParts() []tasks.Part {
	image := d.Env.Node.Image()
	return slices.DeleteFunc(slices.Clone(d.Parts), func(p tasks.Part) bool {
		rec, _ := image.Partition(p.ID, p.Partition)
		return !tasks.IsFenced(rec, d.Ret)
	})
}

// settlePause lets Kafka's brokers learn of a change that their controller has accepted.
const settlePause = 2 * time.Second

// LetRequestsLand begins an abort, because the operation's last change may not have reached all brokers. It waits only once.
func (d *Operation) LetRequestsLand(ctx context.Context) error {
	if !d.paused && !host.Sleep(ctx, settlePause) {
		return ctx.Err()
	}
	d.paused = true
	return nil
}

// Halt records why an operation waits for the operator.
func Halt(r *meta.Return, cause error) {
	r.Halted, r.HaltCode = cause.Error(), halts.Code(cause)
	if IsHandingOver(r) {
		CancelHandover(r)
	}
}

// IsHandingOver reports a handover that has not reached the fence.
func IsHandingOver(r *meta.Return) bool { return r.Phase == meta.ReturnVerifying && r.HandoverAt > 0 }

// CancelHandover ends the preparation of running clients.
func CancelHandover(r *meta.Return) { r.HandoverAt, r.ReleasedAt = 0, 0 }

// Advance is what one call has achieved of a step that may need several.
type Advance struct {
	IsDone bool
	// Change, if set, must be stored. Unless the step is done, the next driver then calls it again.
	Change Change
	// Waiting says why the next call should follow only after a pause.
	Waiting error
	// Rest is how long the way would take behind the fence, and WriteTime how long Kafka takes to replicate a small write, apart
	// from the round trip. A CatchUp that is done has measured both.
	Rest, WriteTime time.Duration
}

// UndoCutover gives the groups their earlier offsets at Kafka where an unfinished cutover has committed others.
type UndoCutover func(ctx context.Context, earlier []meta.RestoredOffset, notes *note.List) error
