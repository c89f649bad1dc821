package driving

import (
	"context"
	"errors"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// abort reopens this cluster first, which needs no Kafka. With restored metadata it writes no records.
func (d *returnDriver) abort(ctx context.Context, restored bool) error {
	if _, err := d.Run(ctx, tasks.Unfence, d.reopenedParts()); err != nil {
		return err
	}
	if d.Ret.Force {
		return d.Update(ctx, func(r *meta.Return) { writeback.Advance(r, writeback.PhaseDone) })
	}
	return d.WithKafka(ctx, d.claimed(func(ctx context.Context) error { return d.abortAtKafka(ctx, restored) }))
}

// reopenedParts leaves out the topics that are partly mirrored again. A failover replaces those with their cutover copies,
// which would delete what clients write meanwhile.
func (d *returnDriver) reopenedParts() []tasks.Part {
	image, isMirrored := d.Env.Node.Image(), map[string]bool{}
	for _, p := range d.Parts {
		if rec, _ := image.Partition(p.ID, p.Partition); rec != nil && rec.IsMirror() {
			isMirrored[p.Topic] = true
		}
	}
	return slices.DeleteFunc(d.FencedParts(), func(p tasks.Part) bool {
		kept := d.Mirror.CutoverCopy(p.Topic)
		return isMirrored[p.Topic] && kept.IsHeld() && kept.Operation == d.Ret.ID
	})
}

// revertAccess comes first in an abort, because carried ACLs and quotas may deny or throttle the other steps.
func (d *returnDriver) revertAccess(ctx context.Context) error {
	return errors.Join(
		kafkaaccess.RevertACLs(ctx, d.Kafka, slices.Concat(d.Ret.ACLs, d.pendingAmendment().Revoked)),
		kafkaaccess.RevertQuotas(ctx, d.Kafka, d.Ret.Quotas),
		kafkaaccess.RevertGroupSettings(ctx, d.Kafka, d.Ret.GroupSettings),
	)
}

// refenceKafka puts back the fence that the return has lifted, if there was one.
func (d *returnDriver) refenceKafka(ctx context.Context) error {
	fence := d.SourceFence()
	if fence == nil {
		return nil
	}
	if err := sizefence.Apply(ctx, d.Kafka, fence.Limited); err != nil || !d.Ret.LiftFence {
		return err
	}
	reader, err := d.Env.DialWriter(d.Mirror.Bootstrap, d.Mirror.ClientConfig, d.Ret.ClusterID)
	if err != nil {
		return err
	}
	defer reader.Close()
	return aclfence.Apply(ctx, d.Kafka, reader, fence)
}

func (d *returnDriver) abortAtKafka(ctx context.Context, restored bool) error {
	if err := d.LetRequestsLand(ctx); err != nil {
		return err
	}
	if !restored {
		if err := d.revertAccess(ctx); err != nil {
			return err
		}
	}
	if unprepared := d.pendingAmendment().Added; len(unprepared) > 0 && !restored {
		return d.withdraw(ctx, unprepared) // the next driver continues
	}
	undone, err := d.way.Abort(ctx, restored, d.undoCutover)
	if err != nil {
		return err
	}
	freed, err := deletions.Freed(ctx, d.Kafka, d.Ret)
	if err != nil {
		return err
	}
	if err := d.RestoreSettings(ctx); err != nil {
		return err
	}
	if !restored {
		if err := d.refenceKafka(ctx); err != nil {
			return err
		}
	}
	return d.Update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		undone(r)
		r.Notes = append(r.Notes, freed...)
	})
}

// undoCutover resets the offsets that an unfinished cutover has committed at Kafka. It leaves out the topics that
// somebody has deleted or recreated there, because Kafka has dropped the cutover's offsets with them.
func (d *returnDriver) undoCutover(ctx context.Context, old []meta.RestoredOffset, notes *note.List) error {
	if len(d.Ret.Committing) == 0 {
		return nil
	}
	view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(d.Parts))
	if err != nil {
		return err
	}
	isGone := func(o meta.RestoredOffset) bool {
		at := view.Topics[o.Topic]
		return at == nil || at.ID != d.Ret.Topic(o.Topic).KafkaID
	}
	present, err := kafkastate.ReadGroups(ctx, d.Kafka, tasks.TopicsOf(d.Parts), func(group string) bool {
		return planrecord.Has(d.Ret.Committing, group)
	})
	if err != nil {
		return err
	}
	here, err := d.Leaders.FindGroups(ctx, d.Mirror, d.Kafka, tasks.TopicsOf(d.Parts))
	if err != nil {
		return err
	}
	moved, err := d.way.Translate(ctx, here.Translated(d.Ret))
	if err != nil {
		return err
	}
	atKafka := slices.DeleteFunc(present.On(tasks.TopicsOf(d.Parts)), isGone)
	committed, uncertain := cutoverOffsets(atKafka, moved, old, present.Share)
	notes.AddFor(note.Plain("These share groups keep their start offsets at Kafka, "+
		"because consumers there may have set them. Check them"), uncertain...)
	if err := d.UndoOffsets(ctx, committed, old, notes); err != nil {
		return err
	}
	return d.putBackCleared(ctx, slices.DeleteFunc(old, isGone), notes)
}

// putBackCleared puts back the old offsets over which a cutover has committed -1. Kafka shows those as missing.
func (d *returnDriver) putBackCleared(ctx context.Context, old []meta.RestoredOffset, notes *note.List) error {
	skipped, err := d.CommitMissing(ctx, slices.DeleteFunc(old, func(o meta.RestoredOffset) bool {
		return !planrecord.Has(d.Ret.Committing, o.Group)
	}))
	notes.Add(note.Notice.Of("").For(skipped...)...)
	return err
}

// cutoverOffsets returns those of Kafka's offsets that a cutover may have committed. A start offset
// has no leader epoch that would show a consumer's, so it counts only if it equals the one here.
// uncertain are the share groups with other start offsets than before. All lists are sorted.
func cutoverOffsets(atKafka, moved, old []meta.RestoredOffset, shares []string) (committed []meta.RestoredOffset, uncertain []string) {
	has := func(list []meta.RestoredOffset, o meta.RestoredOffset) bool {
		i, found := slices.BinarySearchFunc(list, o, planrecord.CompareOffsets)
		return found && list[i].Offset == o.Offset
	}
	for _, o := range atKafka {
		i, moves := slices.BinarySearchFunc(moved, o, planrecord.CompareOffsets)
		switch {
		case moves && o.Offset > moved[i].Offset: // only a consumer at Kafka gets further than the group is here
		case !planrecord.Has(shares, o.Group) || has(moved, o):
			committed = append(committed, o)
		case !has(old, o):
			uncertain = append(uncertain, o.Group)
		}
	}
	return committed, slices.Compact(uncertain)
}
