package sourcerestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/asclient"
	"tidemark/internal/mirror/tokafka/asclient/copytasks"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/sharedsteps"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// driver carries out one phase of a restore at the source, or of the undo that its abort may need.
type driver struct {
	*asclient.Copier
	history localstate.History
}

// Drive repeats the phase of a restore until it succeeds, halts or is replaced.
func Drive(ctx context.Context, op *running.Operation, history localstate.History) {
	d := &driver{Copier: asclient.NewCopier(op), history: history}
	d.Repeat(ctx, func() error { return d.attempt(ctx) })
}

func (d *driver) steps() map[meta.ReturnPhase]running.Step {
	return map[meta.ReturnPhase]running.Step{
		meta.RestoreStaging:  d.stage,
		meta.ReturnSaving:    d.saveReplaced,
		meta.ReturnPreparing: d.recreateOrSimplify,
		meta.ReturnCopying:   func(ctx context.Context) error { return d.Guard(ctx, d.copy) },
		meta.ReturnVerifying: func(ctx context.Context) error { return d.Guard(ctx, d.verifyRestored) },
		meta.ReturnRestoring: d.openRestored,
		meta.ReturnMirroring: d.AfterCheck(d.checkOutcome, d.mirrorRestored),
	}
}

func (d *driver) attempt(ctx context.Context) error {
	restored, err := d.Quiesce(ctx)
	switch {
	case err != nil:
		return err
	case d.Ret.Phase == meta.ReturnAborting:
		return d.abort(ctx, restored)
	case d.Ret.Halted != "" && restored:
		return nil
	case d.Ret.Halted != "":
		return d.ProtectHalted(ctx)
	case restored:
		return halts.Outdatedf("the metadata was restored from a backup, so this restore may have finished since; " +
			"check the source, and abort it with --force")
	}
	return d.WithKafka(ctx, func(ctx context.Context) error { return d.beforeHalt(ctx, d.runStep(ctx)) })
}

func (d *driver) runStep(ctx context.Context) error {
	if err := localstate.CheckFollows(d.Env.Node.Image(), d.Mirror.Name, d.Ret.Topics, d.Ret.ToSource.Replace); err != nil {
		return halts.Outdatedf("%w; abort the restore", err)
	}
	run, known := d.steps()[d.Ret.Phase]
	if !known {
		return halts.Outdatedf("unknown phase %q", d.Ret.Phase)
	}
	return run(ctx)
}

func (d *driver) copy(ctx context.Context) error {
	if sparse := d.SparseParts(); len(sparse) > 0 {
		next, err := d.CopySparse(ctx, sparse)
		if err != nil {
			return err
		}
		return d.Update(ctx, next)
	}
	if err := d.padExposed(ctx); err != nil {
		return err
	}
	if _, err := d.RunCopy(ctx, copytasks.Copy, d.Parts); err != nil {
		return err
	}
	return d.Update(ctx, func(r *meta.Return) { writeback.Advance(r, writeback.PhaseDone) })
}

// discardStaged deletes the staged topics, if there are any.
func (d *driver) discardStaged(ctx context.Context) error {
	if !d.hasStaged() {
		return nil
	}
	_, err := d.history.Discard(ctx, d.Mirror.Name, d.Ret.ToSource.Staging, false)
	return err
}

func (d *driver) hasStaged() bool {
	for e := range d.Env.Node.Image().Drills() {
		if staging := d.Ret.ToSource.Staging; staging != "" && e.Record.Prefix == staging {
			return true
		}
	}
	return false
}

// stage takes the topics from the history, and adapts the plan to their batches.
func (d *driver) stage(ctx context.Context) error {
	topics := slices.Clone(d.Ret.Topics)
	if err := d.discardStaged(ctx); err != nil { // what an earlier attempt staged may be incomplete
		return err
	}
	staged, err := d.history.Restore(ctx, d.Mirror.Name, stagingRequest(d.Ret))
	if errors.Is(err, mirrorconfig.ErrSpec) {
		return halts.Errorf(meta.HaltStale, "%w", err)
	} else if err != nil {
		return err
	}
	var parts []tasks.Part
	var moved note.List
	byName := map[string]status.RestoredTopic{}
	for _, s := range staged.Topics {
		byName[s.Of] = s
	}
	for i := range topics {
		t, planned := &topics[i], d.Ret.Topics[i]
		past, found := byName[t.Past.Of]
		local, ok := d.Env.Node.Image().TopicByName(past.Topic)
		if !found || !ok || int(local.Record.Partitions) != len(t.Partitions) {
			return halts.Outdatedf("the history no longer has topic %s as the plan describes it", t.Past.Of)
		}
		localstate.PlacePast(t, past)
		t.Past.Old, t.Past.Final, t.Past.Archived = planned.Past.Old, planned.Past.Final, planned.Past.Archived
		t.ID = local.ID
		for n, p := range t.Partitions {
			tp, start, end := types.TopicPartition{Topic: t.Name, Partition: int32(n)}, planned.Partitions[n].Trim, planned.Past.Ends[n]
			if p.Trim > start || p.Goal < end || t.Past.OfID != planned.Past.OfID {
				return halts.Outdatedf("the history has offsets %d to %d for %s, and the plan %d to %d; start any node "+
					"that is down and repeat the command, or abort and preview again", p.Trim, p.Goal, tp, start, end)
			} else if p.Trim < start || p.Goal > end {
				moved.AddFor(note.Plain("Another replica's history has more offsets of the chosen time than the "+
					"preview showed, for"), tp.String())
			}
			parts = append(parts, tasks.Part{TopicPartition: tp, ID: t.ID, Final: keyCheck(t.Settings)})
		}
	}
	backlog, err := d.measureStaged(ctx, topics, parts)
	if err != nil {
		return err
	}
	if backlog.Transactional || backlog.Gaps > 0 && !d.Ret.Markers {
		if err := d.checkMayTransact(ctx); err != nil {
			return err
		}
	}
	unproven, err := d.RehearseReplacing(ctx, topics)
	if err != nil {
		return err
	}
	return d.Update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.Topics, r.Notes = topics, slices.Concat(r.Notes, moved.Messages())
		first := min(1, len(staged.HoleWarnings)) // the others are its consequences
		findings.Record(r, findings.Holes, staged.HoleWarnings[:first]...)
		r.Notes = slices.Concat(r.Notes, staged.HoleWarnings[first:])
		findings.Record(r, findings.Routine, unproven...) // the preview has warned of it
		if len(moved) > 0 {                               // the preview's offsets would be behind the output
			localstate.FollowStaged(r, staged.Groups)
		}
		if !backlog.Transactional {
			r.Settings = nil
		}
	})
}

func stagingRequest(ret *meta.Return) status.RestoreRequest {
	to := ret.ToSource
	request := status.RestoreRequest{
		At: status.TimeText(to.At), Prefix: to.Staging, Archive: to.Archive, AcceptHoles: to.AcceptHoles,
	}
	for _, t := range ret.Topics {
		request.Topics = append(request.Topics, t.Past.Of)
	}
	return request
}

func (d *driver) checkMayTransact(ctx context.Context) error {
	allowed, err := d.Kafka.MayTransact(ctx, planrecord.TransactionalPrefix+d.Ret.ID)
	if err != nil || allowed {
		return err
	}
	return halts.Errorf(meta.HaltRefused,
		"%s (see --admin-config) lacks Write on transactional ids with the prefix %s; nothing was changed",
		d.Kafka.Config().Principal(), planrecord.TransactionalPrefix)
}

// measureStaged completes the topics' plans with what only their logs show.
func (d *driver) measureStaged(
	ctx context.Context, topics []meta.ReturnTopic, parts []tasks.Part,
) (all writeback.Backlog, err error) {
	var found tasks.Report
	if err = halts.Await(ctx, func() (err error) { found, err = d.inspect(ctx, tasks.Measure, parts); return err }); err != nil {
		return all, err
	}
	plan := meta.Return{Topics: topics}
	for _, r := range found.Results {
		if !plan.Topic(r.Topic).Renumber {
			all.Add(r.Survey.Backlog)
		}
		plan.Topic(r.Topic).Partitions[r.Partition].Goal = r.Survey.End
		t := plan.Topic(r.Topic)
		local, ok := d.Env.Node.Image().Topic(t.ID)
		if !ok {
			return all, halts.ErrDeletedHere
		}
		admit(t, d.Env.Config.Topic(local.Record.Configs), r.Survey.Forecast)
		if err := checkLifetime(t, r.Survey.FirstAt, d.Env.Node.Now()); err != nil {
			return all, err
		}
	}
	if d.Ret.Phase == meta.RestoreStaging { // an undo does without settings that Kafka might refuse
		err = d.chooseFillerRecords(ctx, topics, found)
	}
	d.warnOfFirstMarkers(topics, found)
	for _, r := range found.Results {
		switch p := plan.Topic(r.Topic).Partitions[r.Partition]; {
		case p.PlainFillers:
			all.Gaps -= r.Survey.Backlog.Gaps // they need no marker
		case p.Sparse > 0:
			all.Transactional = true
		}
	}
	return all, err
}

// inspect runs a task that writes nothing to the source.
func (d *driver) inspect(ctx context.Context, kind string, parts []tasks.Part) (tasks.Report, error) {
	r, err := d.Leaders.Dispatch(ctx, d.Mirror.Name, tasks.Task{Kind: kind, Kafka: tasks.ConnectionOf(d.Ret), Parts: parts}, nil)
	return r, cmp.Or(err, r.Failure())
}

// inspectByTopic is inspect for topics that fail separately. It returns each one's report.
func (d *driver) inspectByTopic(ctx context.Context, kind string, parts []tasks.Part) (map[string]tasks.Report, error) {
	if len(parts) == 0 {
		return nil, nil
	}
	all, err := d.Leaders.Dispatch(ctx, d.Mirror.Name, tasks.Task{Kind: kind, Kafka: tasks.ConnectionOf(d.Ret), Parts: parts}, nil)
	reports := map[string]tasks.Report{}
	for _, r := range all.Results {
		reports[r.Topic] = tasks.Report{Results: append(reports[r.Topic].Results, r)}
	}
	return reports, err
}

// recreate deletes the saved topics and creates empty ones. The source has no rename and creates
// topics on demand, so a client can get in between; what it wrote is then saved in turn.
func (d *driver) recreate(ctx context.Context) error {
	names := tasks.TopicsOf(d.Parts)
	groups, err := affectedGroups(ctx, d.Kafka, d.Ret)
	if err = cmp.Or(d.CheckTopics(), err); err != nil {
		return err
	}
	if _, later := groups.WithLaterGroups(d.Ret); len(later) > 0 || groups.CheckIdle(d.Ret.ToSource.Offsets) != nil {
		return d.saveAgain(ctx, "consumers have started")
	}
	err = d.replaceSaved(ctx)
	if written, isWritten := errors.AsType[kafkastate.BusyError](err); isWritten {
		return d.saveAgain(ctx, "producers write to "+phrase.Names(written))
	} else if err != nil {
		return errors.Join(err, d.thaw(ctx))
	}
	var spans map[string]meta.SavedTopic
	var access map[string]source.TopicAccess
	err = halts.Await(ctx, func() error {
		view, err := kafkastate.ReadView(ctx, d.Kafka, names)
		if err == nil {
			spans, err = view.Spans(ctx, d.Kafka, names)
		}
		isOld := func(t meta.ReturnTopic) bool { return spans[t.Name].ID.IsZero() || spans[t.Name].ID == t.Past.Saved.ID }
		if i := slices.IndexFunc(d.Ret.Topics, isOld); i >= 0 || err != nil {
			return cmp.Or(err, fmt.Errorf("topic %s is not ready at the source", names[max(i, 0)]))
		}
		access, err = d.Kafka.TopicAccess(ctx, names)
		return err
	})
	if err != nil {
		return err
	}
	for _, t := range d.Ret.Topics {
		if ends := spans[t.Name].Ends; len(ends) != len(t.Partitions) || slices.Max(ends) > 0 || access[t.Name].Replicas != t.Replicas {
			return d.saveAgain(ctx, "a client creates or writes to "+t.Name)
		}
	}
	return d.PrepareKafka(ctx, d.Prepare)
}

// replaceSaved creates the missing topics, stops writes to the saved ones, and replaces them. It ends with a
// kafkastate.BusyError if one has grown.
func (d *driver) replaceSaved(ctx context.Context) error {
	view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(d.Parts))
	if err != nil {
		return err
	}
	var missing, saved []meta.ReturnTopic
	for _, t := range d.Ret.Topics {
		switch at := view.Topics[t.Name]; {
		case at == nil:
			missing = append(missing, t)
		case at.ID == t.Past.Saved.ID:
			saved = append(saved, t)
		}
	}
	if err := cmp.Or(d.CreateTopics(ctx, view, missing, writeback.During)...); err != nil || len(saved) == 0 {
		return err
	}
	if err := d.CheckReplicasOnline(ctx, planrecord.NamesOf(saved)); err != nil {
		return err
	}
	if err := d.freeze(ctx, view, saved); err != nil {
		return err
	}
	host.Sleep(ctx, running.ApplyPause)
	return d.ReplaceTopics(ctx, view, saved, d.checkNotGrown)
}

// checkNotGrown fails unless topics end where they did when they were saved, and their replacements are still here.
func (d *driver) checkNotGrown(ctx context.Context, view kafkastate.View, topics []meta.ReturnTopic) error {
	spans, err := view.Spans(ctx, d.Kafka, planrecord.NamesOf(topics))
	if err != nil {
		return err
	}
	for _, t := range topics {
		if !slices.Equal(spans[t.Name].Ends, t.Past.Saved.Ends) {
			return kafkastate.BusyError{t.Name}
		}
	}
	return d.CheckTopics()
}

func (d *driver) saveAgain(ctx context.Context, why string) error {
	if err := d.thaw(ctx); err != nil {
		return err
	}
	return d.Update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.StartOver)
		r.ToSource.Repeats++
		if r.ToSource.Repeats > sharedsteps.RepeatsMax {
			running.Halt(r, halts.Errorf(meta.HaltClients, "%s at the source; stop the clients and repeat the command", why))
		}
	})
}

// verifyRestored reads the topics back.
func (d *driver) verifyRestored(ctx context.Context) error {
	verified, err := d.RunCopy(ctx, copytasks.Verify, d.Parts)
	if err != nil {
		return err
	}
	for _, r := range verified.Results {
		if goal := d.Ret.Topic(r.Topic).Partitions[r.Partition].Goal; r.Verified != goal {
			return fmt.Errorf("%s is complete at the source up to offset %d instead of %d", r.TopicPartition, r.Verified, goal)
		}
	}
	if err := d.protectVerified(ctx); err != nil {
		return err
	}
	offsets, err := d.Translate(ctx, d.Ret.ToSource.Offsets)
	if err != nil {
		return err
	}
	return d.Update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.ToSource.Offsets = offsets
		asclient.RecordResults(r, verified)
	})
}

// openRestored sets the offsets, the final settings and the ACLs, and lifts the fence.
func (d *driver) openRestored(ctx context.Context) error {
	to := d.Ret.ToSource
	first, err := d.passKnownEpochs(ctx)
	if err != nil {
		return err
	}
	if first != nil {
		return d.Update(ctx, first)
	}
	if err := d.applyFinalSettings(ctx); err != nil {
		return err
	}
	if len(to.Offsets) > 0 && !to.OffsetsSet {
		groups, err := affectedGroups(ctx, d.Kafka, d.Ret)
		if err != nil {
			return err
		}
		if err := groups.CheckIdle(to.Offsets); err != nil {
			return halts.Errorf(meta.HaltClients, "%w", err) // waiting would rewind them whenever they next stop
		}
		if err := d.checkOffsetsFit(ctx); err != nil {
			return err
		}
		if err := kafkaaccess.SetGroupSettings(ctx, d.Kafka, d.Ret.GroupSettings, false); err != nil {
			return err
		}
		offsets, err := d.OnCopiedTopics(ctx, to.Offsets) // the final check halts if a topic is missing
		if err != nil {
			return err
		}
		if err := running.CommitOffsets(ctx, d.Kafka, offsets); err != nil {
			return err
		}
		return d.Update(ctx, func(r *meta.Return) {
			r.ToSource.OffsetsSet, r.Groups = true, len(planrecord.GroupsOf(offsets))
		})
	}
	if err := cmp.Or(kafkaaccess.ChangeACLs(ctx, d.Kafka, to.AddACLs, to.RemoveACLs), aclfence.Remove(ctx, d.Kafka, to.Fence)); err != nil {
		return err
	}
	return d.Update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.ToSource.Fence = nil
		asclient.ForgetOrders(r)
		r.ToSource.Unfinished = writeback.UnfinishedAfter(r)
		d.noteReplaced(r)
	})
}

// applyFinalSettings ends the temporary settings of restored topics, or finishes earlier restores.
func (d *driver) applyFinalSettings(ctx context.Context) error {
	if len(d.Ret.Topics) == 0 {
		return d.finish(ctx, writeback.After)
	}
	return d.RestoreSettings(ctx)
}

func (d *driver) checkOutcome(ctx context.Context) (notes []string, err error) {
	to := d.Ret.ToSource
	topics := slices.Concat(tasks.TopicsOf(d.Parts), planrecord.OffsetTopics(to.Offsets), planrecord.UnfinishedNames(to.Finish))
	what := kafkastate.Scope{
		Topics: slices.Compact(planrecord.Sorted(topics)), Configs: len(d.Ret.Topics)+len(to.Finish) > 0,
		Acls: len(to.AddACLs)+len(to.RemoveACLs) > 0, GroupSettings: d.Ret.GroupSettings,
	}
	if groups := planrecord.GroupsOf(to.Offsets); len(groups) > 0 {
		what.Groups = func(name string) bool { return planrecord.Has(groups, name) }
	}
	return d.Compare(ctx, what, to.Offsets)
}
