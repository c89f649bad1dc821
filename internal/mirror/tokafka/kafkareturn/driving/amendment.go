package driving

import (
	"context"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
)

// An amendment goes through the phases saving and preparing like a return of only its topics, and a topic that leaves
// the plan goes through an abort. The other partitions keep their progress.

// partOfPlan returns a return that has only some of the plan's topics, and changes nothing else at Kafka.
func (d *returnDriver) partOfPlan(phase meta.ReturnPhase, topics []string) *meta.Return {
	part := d.Ret.Clone()
	part.Phase, part.Prepared = phase, false
	part.Topics = slices.DeleteFunc(part.Topics, func(t meta.ReturnTopic) bool { return !planrecord.Has(topics, t.Name) })
	part.OldOffsets = keep(part.OldOffsets, func(o meta.RestoredOffset) bool { return planrecord.Has(topics, o.Topic) })
	part.Settings, part.Hanging, part.Deletions = nil, nil, meta.Deletions{}
	part.ACLs, part.Quotas, part.GroupSettings = nil, nil, nil
	return part
}

// keep returns nil for an empty list, as the stored record has it.
func keep[T any](list []T, selects func(T) bool) (kept []T) {
	for _, element := range list {
		if selects(element) {
			kept = append(kept, element)
		}
	}
	return kept
}

func (d *returnDriver) saveAmendment(ctx context.Context) error {
	pending := d.Ret.Following.Amendment
	copying := d.partOfPlan(meta.ReturnSaving, pending.Changed)
	if !returnway.Of(d.Ret).IsKafkaReadable {
		copying.Topics = nil
	}
	for i, t := range copying.Topics {
		copying.Topics[i].Mode, copying.Topics[i].Dropped = meta.ModeContinue, nil
		for n, p := range t.Partitions {
			t.Partitions[n].Start = min(p.Start, p.Begin) // the later records are copies of those that were deleted here
		}
	}
	if err := deletions.Save(ctx, d.Leaders, d.Env.Node.Image(), d.Mirror, copying); err != nil {
		return err
	}
	part := d.partOfPlan(meta.ReturnSaving, pending.Added)
	part.Deletions.Topics = keep(d.Ret.Deletions.Topics, func(t meta.DeletedTopic) bool {
		return planrecord.Has(pending.Deleted, t.Name)
	})
	return d.advancePart(ctx, part, d.rehearseAndSave)
}

func (d *returnDriver) prepareAmendment(ctx context.Context) error {
	pending := d.Ret.Following.Amendment
	part := d.partOfPlan(meta.ReturnPreparing, planrecord.Sorted(slices.Concat(pending.Added, pending.Changed)))
	part.ACLs, part.Deletions.Topics = d.Ret.ACLs, d.Ret.Deletions.Topics
	for _, name := range pending.Changed {
		t := part.Topic(name)
		t.Mode, t.Placement = meta.ModeContinue, nil // Kafka has it by now
	}
	if err := kafkaaccess.ChangeACLs(ctx, d.Kafka, nil, pending.Revoked); err != nil {
		return err
	}
	return d.advancePart(ctx, part, d.prepare)
}

// advancePart runs a phase for an amendment, and stores what that would have stored for a return of its own.
func (d *returnDriver) advancePart(ctx context.Context, part *meta.Return, phase running.Step) error {
	next, err := d.Narrowed(ctx, part, phase)
	if next == nil {
		return err
	}
	return d.Update(ctx, func(r *meta.Return) {
		r.Notes, r.Findings, r.Probed = next.Notes, next.Findings, next.Probed
		pending := &r.Following.Amendment
		for _, name := range pending.Added {
			*r.Topic(name) = *next.Topic(name)
		}
		for _, name := range pending.Changed {
			keepProofs(r.Topic(name), next.Topic(name))
		}
		pending.Phase = next.Phase
		if next.Prepared {
			*pending = meta.Amendment{}
		}
	})
}

// keepProofs stores what a guest has proved for a topic's new partitions. prepared may be nil.
func keepProofs(stored, prepared *meta.ReturnTopic) {
	if prepared == nil {
		return
	}
	for n, p := range prepared.Partitions {
		kept := &stored.Partitions[n]
		kept.Assignment, kept.ProvedBy, kept.ProvedIn = p.Assignment, p.ProvedBy, p.ProvedIn
	}
}

// withdraw takes sorted topics out of the plan, and leaves them at Kafka as an abort would. If they have been deleted
// here, the next amendment plans their deletion there.
func (d *returnDriver) withdraw(ctx context.Context, topics []string) error {
	prepared := d.Ret.HasPrepared(topics[0])
	topics = keep(topics, func(name string) bool { return d.Ret.HasPrepared(name) == prepared }) // the next driver takes the rest
	if prepared && d.Ret.IsFollower {
		return d.dropCopies(ctx, topics)
	}
	part := d.partOfPlan(meta.ReturnAborting, topics)
	part.Prepared = prepared
	aborted := part.Clone()
	_, err := d.Narrowed(ctx, part, func(ctx context.Context) error {
		undone, err := d.way.Abort(ctx, false, d.undoCutover)
		if err != nil {
			return err
		}
		undone(aborted)
		return d.RestoreSettings(ctx)
	})
	if err != nil {
		return err
	}
	aborted.Phase = meta.ReturnAborted
	return d.UpdateMirror(ctx, func(rec *meta.MirrorRecord) {
		r := rec.Return
		if r.Phase == meta.ReturnAborting {
			r.Notes = aborted.Notes
		}
		r.Earlier = slices.Concat(writeback.Written(aborted))
		leaveOut(r, topics)
		for _, t := range aborted.Topics {
			if prepared { // the deletion may have come before Kafka's id was stored
				rec.Stay = control.StayWithDeleted(d.Env.Node.Image(), rec, meta.DeletedTopic{Name: t.Name, KafkaID: t.KafkaID})
			}
		}
	})
}

// leaveOut removes sorted topics from a plan.
func leaveOut(r *meta.Return, topics []string) {
	stays := func(name string) bool { return !planrecord.Has(topics, name) }
	r.Topics = slices.DeleteFunc(r.Topics, func(t meta.ReturnTopic) bool { return !stays(t.Name) })
	r.OldOffsets = keep(r.OldOffsets, func(o meta.RestoredOffset) bool { return stays(o.Topic) })
	r.GroupEffects = keep(r.GroupEffects, func(e meta.GroupEffect) bool { return stays(e.Topic) })
	pending := &r.Following.Amendment
	pending.Added, pending.Changed = keep(pending.Added, stays), keep(pending.Changed, stays)
	r.Following.Basis = ""
}

// pendingAmendment returns the part of the plan that Kafka has not been prepared for.
func (d *returnDriver) pendingAmendment() meta.Amendment {
	if d.Ret.Following == nil {
		return meta.Amendment{}
	}
	return d.Ret.Following.Amendment
}
