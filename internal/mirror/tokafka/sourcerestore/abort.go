package sourcerestore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/sharedsteps"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// An abort leaves the source as it was before the restore. A topic that has been deleted comes back
// from the standby's old copy: the plan is replaced by one that restores that copy, and runs
// through the same phases.

const (
	noteUnchanged  = "No topic was changed at the source."
	notePutBack    = "These topics are back as they were before the restore, with their settings and groups, under new topic ids"
	noteIncomplete = "These topics are INCOMPLETE or missing at the source, and cannot be put back, because %s. Keep clients away from them, and run the restore again"
)

// recordOld notes the present offsets of the topics that have not been deleted yet, and of their groups.
func recordOld(r *meta.Return, spans map[string]meta.SavedTopic, groups kafkastate.Groups) {
	if r.Undo != meta.UndoPossible || !r.ToSource.Replace {
		return
	}
	var intact []string
	for _, t := range r.Topics {
		if old := t.Past.Old; old != nil && old.Span.ID == spans[t.Name].ID {
			old.Span, intact = spans[t.Name], append(intact, t.Name)
		}
	}
	others := slices.DeleteFunc(slices.Clone(r.OldOffsets), func(o meta.RestoredOffset) bool {
		return planrecord.Has(intact, o.Topic)
	})
	r.OldOffsets = slices.SortedFunc(slices.Values(append(others, groups.On(intact)...)), planrecord.CompareOffsets)
}

// abort ends a restore, or begins to put the earlier topics back.
func (d *driver) abort(ctx context.Context, restored bool) error {
	if d.Ret.Force {
		return d.endAbort(ctx, restored, nil, nil)
	}
	return d.WithKafka(ctx, func(ctx context.Context) error {
		if err := d.Settle(ctx, d.thawUnseen); err != nil {
			return err
		}
		var notes note.List
		if !restored {
			_, unordered, err := d.RestoreOrders(ctx)
			if err != nil {
				return err
			}
			d.Progress.Remarks.Add(unordered...)
		}
		earlier, err := d.takeBack(ctx, restored, &notes)
		if err != nil {
			return err
		}
		if len(earlier.Topics) > 0 {
			return d.Update(ctx, func(r *meta.Return) { beginUndo(r, earlier, notes.Messages()) })
		}
		if err := aclfence.Remove(ctx, d.Kafka, d.Ret.ToSource.Fence); err != nil {
			return err
		}
		return d.endAbort(ctx, restored, earlier.Earlier, notes)
	})
}

func (d *driver) endAbort(ctx context.Context, restored bool, incomplete []meta.ReturnTopic, notes note.List) error {
	if err := d.keepOrDiscardStaged(ctx, mayHaveLostRecords(d.Ret, incomplete, restored), &notes); err != nil {
		return err
	}
	return d.Update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.Notes = append(r.Notes, notes.Messages()...)
		if !r.Force {
			r.ToSource.Fence, r.Checked, r.Earlier = nil, true, incomplete
		}
	})
}

// mayHaveLostRecords reports whether an abort may leave the source without records that it has not saved in the vault.
func mayHaveLostRecords(ret *meta.Return, incomplete []meta.ReturnTopic, fromBackup bool) bool {
	switch {
	case ret.Force && ret.ToSource.Changed: // even complete topics may be lost with the source
		return true
	case len(ret.Earlier) > 0: // the abort was known to leave topics incomplete when it began
		return true
	}
	return fromBackup && len(incomplete) > 0 // otherwise sortOut has saved their records
}

// keepOrDiscardStaged keeps the staged topics if the abort leaves replaced topics incomplete without
// having saved their records. Apart from the history, the staged topics may be the only copy.
func (d *driver) keepOrDiscardStaged(ctx context.Context, unsaved bool, notes *note.List) error {
	to := d.Ret.ToSource
	if !unsaved || !to.Replace || !d.hasStaged() {
		return d.discardStaged(ctx)
	}
	message := fmt.Sprintf("The temporary copies stay here, because the source may have lost their records. Once it has them, run `tidemark mirror restore %s --prefix %s --discard`.",
		source.ShellWord(d.Mirror.Name), to.Staging)
	if !slices.Contains(d.Ret.Notes, message) {
		notes.Add(note.Plain("%s", message))
	}
	return nil
}

// beginUndo replaces the plan. The id stays until the next save, which leaves out the restore's own batches by it.
func beginUndo(r *meta.Return, earlier meta.Return, notes []string) {
	writeback.Advance(r, writeback.BeginUndo)
	r.Prepared, r.Records, r.Groups = false, 0, 0
	r.Topics, r.Earlier, r.Direct, r.Notes = earlier.Topics, earlier.Earlier, earlier.Direct, notes
	r.Findings = nil
	to := r.ToSource
	r.Undo, to.Repeats, to.OffsetsSet = meta.UndoRunning, 0, false
	to.Offsets = slices.DeleteFunc(slices.Clone(r.OldOffsets), func(o meta.RestoredOffset) bool { return r.Topic(o.Topic) == nil })
}

// takeBack undoes what needs no copy, and returns the plan for the topics that do. That plan's
// Earlier lists the topics that stay incomplete.
func (d *driver) takeBack(ctx context.Context, restored bool, notes *note.List) (earlier meta.Return, err error) {
	to := d.Ret.ToSource
	undoes := d.Ret.Undo == meta.UndoPossible && !restored
	if len(d.Ret.Topics) == 0 {
		if undoes {
			err = d.undoChanges(ctx, notes)
		}
		return earlier, err
	}
	if undoes {
		if err := kafkaaccess.RevertGroupSettings(ctx, d.Kafka, d.Ret.GroupSettings); err != nil {
			return earlier, err
		}
	}
	if err := d.closeCopy(ctx, restored, notes); err != nil || !to.Changed {
		if undoes {
			notes.Add(note.Plain("%s", noteUnchanged))
		}
		return earlier, err
	}
	view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(d.Parts))
	if err != nil {
		return earlier, err
	}
	left := d.Ret.Topics
	if undoes {
		earlier, left, err = d.sortOut(ctx, view, notes)
		if err != nil {
			return earlier, err
		}
		earlier.Earlier = left
		if err := d.giveGroupsBack(ctx, left, notes); err != nil {
			return earlier, err
		}
		return earlier, d.leave(ctx, view, left, notes)
	}
	earlier.Earlier = d.Ret.Earlier
	if d.Ret.Undo == meta.UndoPossible { // restored metadata does not tell how far the restore has come
		earlier.Earlier = left
	}
	if len(to.Offsets) > 0 && !to.OffsetsSet {
		notes.Add(note.Plain("The groups' offsets were not set, " +
			"so auto.offset.reset would apply to the restored topics."))
	}
	return earlier, d.leave(ctx, view, left, notes)
}

// closeCopy ends the rehearsal, the copy's transactions and the temporary settings that are not the new topics' own.
func (d *driver) closeCopy(ctx context.Context, restored bool, notes *note.List) error {
	if err := d.RemoveRehearsal(ctx); err != nil {
		return err
	}
	if !d.Ret.ToSource.Changed {
		return d.EndProbe(ctx)
	}
	if d.Ret.Prepared && !restored {
		if _, err := d.RunCopy(ctx, tasks.Close, d.Parts); halts.IsPermanent(err) {
			notes.Add(note.Plain("Padding or an open transaction may remain at the source: %v.", err))
		} else if err != nil {
			return err
		}
	}
	if err := d.thaw(ctx); err != nil {
		return err
	}
	view, err := kafkastate.ReadView(ctx, d.Kafka, []string{})
	if err != nil {
		return err
	}
	return d.Configure(ctx, view, source.ConfigValues{source.AllBrokers: writeback.Values(d.Ret.Settings, writeback.Before)})
}

// sortOut deletes the topics that did not exist before, plans the return of the deleted ones, and
// lists those for which neither is possible.
func (d *driver) sortOut(
	ctx context.Context, view kafkastate.View, notes *note.List,
) (earlier meta.Return, left []meta.ReturnTopic, err error) {
	var added, deleted []meta.ReturnTopic
	for _, t := range d.Ret.Topics {
		switch at := view.Topics[t.Name]; {
		case t.Past.Old == nil && at != nil:
			added = append(added, t)
		case t.Past.Old != nil && (at == nil || at.ID != t.Past.Old.Span.ID):
			deleted = append(deleted, t)
		}
	}
	if len(added)+len(deleted) == 0 {
		notes.Add(note.Plain("The topics at the source are as they were before the restore."))
	}
	inUse, err := d.removeAdded(ctx, view, added)
	if err != nil {
		return earlier, nil, err
	}
	notes.AddFor(note.Plain("These topics stay at the source and may be INCOMPLETE, because other clients use them or "+
		"Kafka refuses their deletion. Restore them again, or delete them"), planrecord.NamesOf(inUse)...)
	earlier, lost, err := d.planUndo(ctx, deleted, notes)
	return earlier, append(inUse, lost...), err
}

// isOwn reports whether a topic at the source is the one that the restore has created. Until the preparation has
// recorded the new ids, that can be any empty topic with the planned partitions.
func (d *driver) isOwn(t meta.ReturnTopic, span meta.SavedTopic) bool {
	isNew := span.ID != t.Past.Saved.ID && len(span.Ends) == len(t.Partitions) && slices.Max(span.Ends) == 0
	return !span.ID.IsZero() && (span.ID == t.KafkaID || isNew && !d.Ret.Prepared)
}

// removeAdded deletes the topics that hold nothing but restored records, and returns the others.
func (d *driver) removeAdded(
	ctx context.Context, view kafkastate.View, topics []meta.ReturnTopic,
) (kept []meta.ReturnTopic, err error) {
	spans, err := kafkastate.AwaitQuiet(ctx, d.Kafka, view, planrecord.NamesOf(topics))
	busy, isBusy := errors.AsType[kafkastate.BusyError](err)
	if err != nil && !isBusy {
		return nil, err
	}
	own := slices.DeleteFunc(slices.Clone(topics), func(t meta.ReturnTopic) bool {
		return !d.isOwn(t, spans[t.Name]) || slices.Contains(busy, t.Name)
	})
	unused, err := d.findUnused(ctx, own, spans)
	if err != nil {
		return nil, err
	}
	removed := map[string]bool{}
	for some := range slices.Chunk(unused, sharedsteps.ReplacedAtOnce) {
		if err := d.removeUnused(ctx, view, some, spans, removed); err != nil && !halts.IsPermanent(err) {
			return nil, err
		}
	}
	return slices.DeleteFunc(slices.Clone(topics), func(t meta.ReturnTopic) bool { return removed[t.Name] }), nil
}

// findUnused saves what other clients have written to topics, and returns the topics that are proven to have nothing.
func (d *driver) findUnused(
	ctx context.Context, topics []meta.ReturnTopic, spans map[string]meta.SavedTopic,
) (unused []meta.ReturnTopic, err error) {
	var parts []tasks.Part
	for _, t := range topics {
		own, err := d.newerAtSource(map[string]meta.SavedTopic{t.Name: spans[t.Name]})
		if err != nil && !halts.IsPermanent(err) {
			return nil, err
		}
		parts = append(parts, own...)
	}
	reports, err := d.inspectByTopic(ctx, tasks.SaveNewer, parts)
	if err != nil {
		return nil, err
	}
	hasEntries := func(r tasks.Result) bool { return len(r.Entries) > 0 }
	for _, t := range topics {
		saved, wasRead := reports[t.Name]
		err := saved.Failure()
		if err != nil && !halts.IsPermanent(err) {
			return nil, err
		}
		if wasRead && err == nil && !slices.ContainsFunc(saved.Results, hasEntries) {
			unused = append(unused, t)
		}
	}
	return unused, nil
}

// removeUnused deletes those of the topics that still have their spans, and adds them to removed.
func (d *driver) removeUnused(
	ctx context.Context, view kafkastate.View, topics []meta.ReturnTopic, spans map[string]meta.SavedTopic,
	removed map[string]bool,
) error {
	unset := source.ConfigValues{} // otherwise they could return to the next topic of that name
	for _, t := range topics {
		unset[t.Name] = map[string]*string{}
		for _, s := range t.Settings {
			unset[t.Name][s.Key] = nil
		}
	}
	if err := d.Configure(ctx, view, unset); err != nil && !kafkaadmin.IsRefusal(err) {
		return err
	}
	now, err := view.Spans(ctx, d.Kafka, planrecord.NamesOf(topics))
	if err != nil {
		return err
	}
	var names []string
	var ids []types.TopicID
	for _, t := range topics {
		if slices.Equal(now[t.Name].Ends, spans[t.Name].Ends) {
			names = append(names, t.Name)
			ids = append(ids, spans[t.Name].ID)
		}
	}
	for i, err := range d.Kafka.DeleteTopics(ctx, view.Controller, ids) {
		if err != nil && !halts.IsPermanent(err) {
			return err
		}
		removed[names[i]] = err == nil
	}
	return nil
}

// planUndo plans the copy of the standby's old topics, and returns those that it does not have in full.
func (d *driver) planUndo(
	ctx context.Context, deleted []meta.ReturnTopic, notes *note.List,
) (earlier meta.Return, lost []meta.ReturnTopic, err error) {
	earlier.Direct = d.Ret.Direct
	measured, err := d.measureOldCopies(ctx, deleted)
	if err != nil {
		return earlier, nil, err
	}
	var unsaved []tasks.Part
	save := func(t meta.ReturnTopic, end func(partition int) types.Offset) error {
		parts, err := d.stagedToSave(t, notes, end)
		unsaved = append(unsaved, parts...)
		return err
	}
	for _, t := range deleted {
		undo, transactional, err := d.planOldTopic(t, measured[t.Name])
		if halts.IsPermanent(err) {
			lost = append(lost, t)
			notes.AddFor(note.Plain(noteIncomplete, err), t.Name)
			if err := save(t, func(n int) types.Offset { return t.Partitions[n].Goal }); err != nil {
				return earlier, nil, err
			}
			continue
		}
		if err != nil {
			return earlier, nil, err
		}
		if !slices.EqualFunc(undo.Partitions, t.Past.Old.Span.Starts, func(p meta.ReturnPartition, start types.Offset) bool { return p.Trim == start }) {
			notes.AddFor(note.Plain("The standby does not have the oldest records of these topics, "+
				"so they do not come back at the source"), t.Name)
			if err := save(t, func(n int) types.Offset { return undo.Partitions[min(n, len(undo.Partitions)-1)].Trim }); err != nil {
				return earlier, nil, err
			}
		}
		earlier.Topics = append(earlier.Topics, undo)
		if transactional && len(d.Ret.Settings) == 0 { // Kafka may verify transactions, and only a preview may announce a change of that
			earlier.Direct = false
		}
	}
	if len(unsaved) > 0 {
		_, err = d.inspect(ctx, tasks.SaveCopy, unsaved)
	}
	return earlier, lost, err
}

// stagedToSave returns the parts that put the beginning of a staged topic's partitions in the vault. The save before the
// deletion has left those records out, and the staged topic is about to be discarded.
func (d *driver) stagedToSave(
	t meta.ReturnTopic, notes *note.List, end func(partition int) types.Offset,
) ([]tasks.Part, error) {
	image := d.Env.Node.Image()
	if _, staged := image.Topic(t.ID); !staged { // an earlier attempt may have saved it first
		notes.AddFor(note.Plain("The temporary copy of these topics has been deleted. "+
			"What `tidemark vault list` does not show of them is only in the history"), t.Name)
		return nil, nil
	}
	var parts []tasks.Part
	for n, p := range tasks.PartsOf(t) {
		if end(n) <= t.Partitions[n].Trim {
			continue
		}
		p.Newer = &tasks.Newer{From: t.Partitions[n].Trim, End: end(n)}
		replicas, err := savers(image, p, p.Partition)
		if err != nil {
			return nil, err
		}
		parts = append(parts, replicas...)
	}
	notes.AddFor(note.Plain("The records that the source no longer has are in the vault for these topics"), t.Name)
	return parts, nil
}

// oldCopy returns the standby's copy of a topic that the restore has deleted, or nil.
func (d *driver) oldCopy(t meta.ReturnTopic) *meta.Topic {
	image, old := d.Env.Node.Image(), t.Past.Old
	local, ok := image.TopicByName(t.Name)
	if !ok || !localstate.IsReadOnlyCopy(image, d.Mirror.Name, t.Name) ||
		!localstate.IsSameTopic(image, local.ID, old.Span.ID) || int(local.Record.Partitions) != len(old.Span.Ends) {
		return nil
	}
	return local
}

func (d *driver) measureOldCopies(ctx context.Context, deleted []meta.ReturnTopic) (map[string]tasks.Report, error) {
	var parts []tasks.Part
	for _, t := range deleted {
		local := d.oldCopy(t)
		if local == nil {
			continue
		}
		for n, end := range t.Past.Old.Span.Ends {
			parts = append(parts, tasks.Part{
				TopicPartition: types.TopicPartition{Topic: t.Name, Partition: int32(n)}, ID: local.ID,
				Newer: &tasks.Newer{End: end}, Final: keyCheck(t.Past.Old.Settings),
			})
		}
	}
	return d.inspectByTopic(ctx, tasks.Measure, parts)
}

// planOldTopic plans the return of a deleted topic, from the measurement of the standby's copy.
func (d *driver) planOldTopic(
	t meta.ReturnTopic, found tasks.Report,
) (undo meta.ReturnTopic, transactional bool, err error) {
	local, old := d.oldCopy(t), t.Past.Old
	if local == nil || len(found.Results) != len(old.Span.Ends) {
		return undo, false, halts.Outdatedf("the standby has no copy of the deleted topic")
	}
	undo = meta.ReturnTopic{Name: t.Name, ID: local.ID, KafkaID: t.KafkaID, Mode: meta.ModeCreate, Replicas: old.Replicas,
		Placement: old.Placement, Settings: slices.Clone(old.Settings),
		Partitions: make([]meta.ReturnPartition, len(old.Span.Ends)),
		Past: &meta.PastTopic{Of: t.Name, OfID: local.ID, Ends: old.Span.Ends, Saved: t.Past.Saved, Mirrored: t.Past.Mirrored,
			Final: writeback.PendingOf(d.Ret.ToSource.Unfinished, t.Name, old.Span.ID)}}
	if err := found.Failure(); err != nil {
		return undo, false, err
	}
	for _, r := range found.Results {
		start, end := old.Span.Starts[r.Partition], old.Span.Ends[r.Partition]
		p := &undo.Partitions[r.Partition]
		p.Trim, p.Goal = min(end, max(start, r.Survey.Start)), end
		admit(&undo, d.Env.Config.Topic(local.Record.Configs), r.Survey.Forecast)
		transactional = transactional || r.Survey.Backlog.Transactional
	}
	for _, s := range t.Settings { // the restore's own topic is deleted in turn
		if !slices.ContainsFunc(undo.Settings, func(other meta.ReturnSetting) bool { return other.Key == s.Key }) {
			undo.Settings = append(undo.Settings, meta.ReturnSetting{Key: s.Key})
		}
	}
	return undo, transactional, nil
}

// leave gives the restore's topics that stay at the source the settings of a restored topic.
func (d *driver) leave(ctx context.Context, view kafkastate.View, topics []meta.ReturnTopic, notes *note.List) error {
	spans, err := view.Spans(ctx, d.Kafka, planrecord.NamesOf(topics))
	if err != nil {
		return err
	}
	topics = slices.DeleteFunc(slices.Clone(topics), func(t meta.ReturnTopic) bool { return !d.isOwn(t, spans[t.Name]) })
	values := source.ConfigValues{}
	for _, t := range topics {
		values[t.Name] = writeback.Values(t.Settings, writeback.After)
	}
	stale, err := d.ClearStale(ctx, view, topics, writeback.During)
	if err != nil {
		return err
	}
	notes.Add(note.Notice.Of("").For(stale...)...)
	return d.ApplyFinal(ctx, view, values)
}

// undoChanges reverses a restore of offsets or ACLs, or the finishing of topics.
func (d *driver) undoChanges(ctx context.Context, notes *note.List) error {
	to := d.Ret.ToSource
	err := errors.Join(d.UndoOffsets(ctx, to.Offsets, d.Ret.OldOffsets, notes),
		kafkaaccess.ChangeACLs(ctx, d.Kafka, to.RemoveACLs, to.AddACLs), d.finish(ctx, writeback.Before))
	if halts.IsPermanent(err) {
		notes.Add(note.Plain("Some of the planned changes may remain at the source: %s. "+
			"To complete them, run the restore again.", phrase.Brief(err.Error())))
		return nil
	}
	if len(to.Finish) > 0 {
		notes.Add(note.Plain("The topics have their earlier settings. " +
			"If retention was on for a moment, the records that it deleted stay deleted."))
	}
	if len(*notes) == 0 {
		notes.Add(note.Plain("The source is as it was before the restore."))
	}
	return err
}

// thawUnseen lifts a freeze that no broker may show yet, by setting the limit that the topic appears to have.
func (d *driver) thawUnseen(ctx context.Context) error {
	if to := d.Ret.ToSource; !to.Replace || !to.Changed {
		return nil
	}
	view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(d.Parts))
	if err != nil {
		return err
	}
	configs, err := kafkaadmin.Describe(ctx, d.Kafka, view.Existing(tasks.TopicsOf(d.Parts)))
	if err != nil {
		return err
	}
	values := source.ConfigValues{}
	for _, t := range d.Ret.Topics {
		earlier := earlierLimit(t)
		limit, set := configs[t.Name].Set[writeback.MaxBytes]
		unchanged := set == (earlier != nil) && (!set || limit == *earlier)
		if at := view.Topics[t.Name]; at != nil && at.ID == t.Past.Saved.ID && unchanged {
			values[t.Name] = map[string]*string{writeback.MaxBytes: earlier}
		}
	}
	if err := d.Configure(ctx, view, values); !kafkaadmin.IsRefusal(err) { // Kafka has then refused the freeze too
		return err
	}
	return nil
}

// earlierLimit returns the max.message.bytes that a topic had before its restore, or nil.
func earlierLimit(t meta.ReturnTopic) *string {
	return writeback.Values(t.Settings, writeback.Before)[writeback.MaxBytes]
}
