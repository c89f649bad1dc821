package sharedsteps

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// CorrectOffsets gives groups the positions back that Kafka deleted with rebuilt topics, in this return or an aborted
// one, unless the cutover sets them. Kafka must have the backlog. The change notes the groups that it leaves out.
func (d *Steps) CorrectOffsets(ctx context.Context) (running.Change, error) {
	deleted, err := d.translate(ctx, d.OldOffsetsOf(d.replacing(d.Ret.Topics)))
	if err != nil {
		return nil, err
	}
	var notes note.List
	var skipped []string
	change := func(r *meta.Return) { r.Notes = slices.Concat(r.Notes, notes.Messages(), skipped) }
	corrected, err := d.correctedOffsets(ctx, &notes)
	if err != nil {
		return nil, err
	}
	deleted = append(deleted, corrected...)
	if len(deleted) == 0 {
		return change, nil
	}
	slices.SortFunc(deleted, planrecord.CompareOffsets)
	groups, err := d.Leaders.FindGroups(ctx, d.Mirror, d.Kafka, tasks.TopicsOf(d.Parts))
	if err != nil {
		return nil, err
	}
	deleted, err = d.OnCopiedTopics(ctx, deleted)
	if err != nil {
		return nil, err
	}
	moving := groups.Translated(d.Ret)
	skipped, err = running.CommitWherePossible(ctx, d.Kafka, slices.DeleteFunc(deleted, func(o meta.RestoredOffset) bool {
		_, moves := slices.BinarySearchFunc(moving, o, planrecord.CompareOffsets)
		return moves
	}))
	if err != nil {
		return nil, err
	}
	return change, nil
}

// OldOffsetsOf returns the offsets that groups had on some of Kafka's topics before the operation.
func (d *Steps) OldOffsetsOf(topics []meta.ReturnTopic) []meta.RestoredOffset {
	names := planrecord.NamesOf(topics)
	return slices.DeleteFunc(slices.Clone(d.Ret.OldOffsets), func(o meta.RestoredOffset) bool {
		return !planrecord.Has(names, o.Topic)
	})
}

// putBackRebuilt gives an aborted rebuild's topics their existence and their groups back. Their
// records are here and in the vault, and only another return can complete them.
func (d *Steps) putBackRebuilt(ctx context.Context, restored bool) ([]string, error) {
	if findings.HasDeletedNothing(d.Ret) {
		return nil, nil
	}
	view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(d.Parts))
	if err != nil {
		return nil, err
	}
	var notes note.List
	var missing, created []meta.ReturnTopic
	for _, t := range d.Ret.Topics {
		at := view.Topics[t.Name]
		if t.Mode == meta.ModeRebuild && at == nil && !d.Ret.Prepared {
			missing = append(missing, t)
		}
		if at != nil && t.Recreates() && (at.ID == t.KafkaID) == d.Ret.Prepared {
			created = append(created, t)
		}
	}
	for i, err := range d.CreateTopics(ctx, view, missing, writeback.Before) {
		if err == nil {
			return nil, fmt.Errorf("topic %s has been created again, and needs its settings and groups", missing[i].Name)
		}
		if !kafkaadmin.IsRefusal(err) || source.CodeOf(err) == errcode.SaslAuthenticationFailed {
			return nil, err
		}
		notes.Add(note.Plain("Topic %s is MISSING at Kafka, which refuses to create it: %v. "+
			"Once it allows that, run the return again.", missing[i].Name, err))
	}
	if len(created) == 0 || restored {
		return notes.Messages(), nil
	}
	rebuilt := d.replacing(created)
	notes.AddFor(note.Plain("Kafka's earlier topics cannot be put back, because the rebuild has deleted them. "+
		"They may be INCOMPLETE there, and their unmirrored records are in the vault. To complete them, run the return again"),
		planrecord.NamesOf(rebuilt)...)
	stale, err := d.clearUnprepared(ctx, view, created)
	if err != nil {
		return nil, err
	}
	offsets, err := d.translate(ctx, d.OldOffsetsOf(rebuilt))
	if err != nil {
		return nil, err
	}
	skipped, err := d.CommitMissing(ctx, offsets)
	return slices.Concat(notes.Messages(), stale, skipped), err
}

// clearUnprepared does the part of an interrupted preparation that created topics need even after an abort.
func (d *Steps) clearUnprepared(ctx context.Context, view kafkastate.View, created []meta.ReturnTopic) ([]string, error) {
	if d.Ret.Prepared {
		return nil, nil
	}
	return d.ClearStale(ctx, view, created, writeback.During)
}
