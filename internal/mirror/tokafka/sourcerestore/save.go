package sourcerestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// saveReplaced puts every record that recreating the topics would lose in the vault.
func (d *driver) saveReplaced(ctx context.Context) error {
	if d.Ret.Prepared { // an earlier attempt may have left transactions open
		if _, err := d.RunCopy(ctx, tasks.Close, d.Parts); err != nil && !halts.IsPermanent(err) {
			return err
		}
	}
	groups, err := affectedGroups(ctx, d.Kafka, d.Ret)
	if err = cmp.Or(d.CheckTopics(), err); err != nil {
		return err
	}
	offsets, later := groups.WithLaterGroups(d.Ret)
	if err := groups.CheckIdle(offsets); err != nil {
		return err
	}
	if err := d.fenceWriters(ctx); err != nil {
		return err
	}
	view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(d.Parts))
	if err != nil {
		return err
	}
	spans, err := kafkastate.AwaitQuiet(ctx, d.Kafka, view, tasks.TopicsOf(d.Parts))
	if err != nil {
		return err
	}
	if err := d.checkPlanned(spans); err != nil {
		return err
	}
	parts, err := d.newerAtSource(spans)
	if err != nil {
		return err
	}
	saved, err := d.inspect(ctx, tasks.SaveNewer, parts)
	if err != nil {
		return err
	}
	setAside, savedAside, err := d.saveSetAside(ctx)
	if err != nil {
		return err
	}
	saved.Results = append(saved.Results, savedAside.Results...)
	image, notes := d.Env.Node.Image(), findings.LaterGroups.Naming(later...)
	return d.Update(ctx, func(r *meta.Return) {
		// A new id gives the copy new producers, and makes the leaders forget the previous attempt.
		r.Fillers, r.Records = "", 0
		r.ID, r.Prepared, r.Notes = d.Env.IDs.Fresh(), false, append(r.Notes, notes...)
		writeback.Advance(r, writeback.PhaseDone)
		recordOld(r, spans, groups)
		d.recordKnownEpochs(r, view)
		d.noteEntries(r, saved)
		r.ToSource.Changed, r.ToSource.Offsets = true, offsets
		for _, p := range setAside {
			noteRepartitioned(image, r.Topic(p.Topic).Past, p.ID, int(p.SetAside.Partitions))
		}
		for _, t := range r.Topics {
			t.Past.Saved = spans[t.Name]
			noteRepartitioned(image, t.Past, t.Past.Saved.ID, len(t.Past.Saved.Ends))
			if local, ok := image.TopicByName(t.Name); ok && !t.Past.Saved.ID.IsZero() &&
				localstate.IsSameTopic(image, local.ID, t.Past.Saved.ID) {
				t.Past.Mirrored = t.Past.Saved
			}
		}
	})
}

// saveSetAside saves what deleted topics had got after the restored time. Their copies stay as they are.
func (d *driver) saveSetAside(ctx context.Context) (parts []tasks.Part, saved tasks.Report, err error) {
	parts, err = tasks.SetAsideParts(ctx, d.history, d.Mirror.Name, d.Ret)
	if err != nil { // a node that stays down must not prevent the restore
		d.Progress.Remarks.Add(fmt.Sprintf("The replay may lack newer records of deleted topics, because not all set-aside "+
			"copies could be listed: %v. `tidemark mirror history %s` shows how to restore them.", err, d.Mirror.Name))
	}
	if len(parts) == 0 {
		return nil, saved, nil
	}
	for i, p := range parts {
		parts[i].Newer = newerIn(d.Ret.Topic(p.Topic).Past, p.ID, p.Partition)
		if parts[i].Newer.Successor {
			parts[i].Newer.DeletedAt = p.SetAside.Key.DeletedAt
		}
	}
	task := tasks.Task{Kind: tasks.SaveCopy, Kafka: tasks.ConnectionOf(d.Ret), Parts: parts}
	saved, err = d.Leaders.Dispatch(ctx, d.Mirror.Name, task, nil)
	saved = saved.WithoutSpareFailures()
	return parts, saved, cmp.Or(err, saved.Failure())
}

// newerIn says where the records begin that a restore removes from one of the standby's copies.
func newerIn(past *meta.PastTopic, copied types.TopicID, partition int32) *tasks.Newer {
	switch {
	case int(partition) >= len(past.Ends):
		return &tasks.Newer{}
	case copied != past.OfID:
		return &tasks.Newer{Successor: true, RestoredEnd: past.Ends[partition], Unrelatable: past.Archived}
	case past.Archived:
		return &tasks.Newer{}
	}
	return &tasks.Newer{From: past.Ends[partition]}
}

// checkPlanned fails if somebody has replaced a topic between the preview and the restore's first change.
func (d *driver) checkPlanned(spans map[string]meta.SavedTopic) error {
	for _, t := range d.Ret.Topics {
		if old := t.Past.Old; old != nil && !d.Ret.ToSource.Changed && old.Span.ID != spans[t.Name].ID {
			return halts.Outdatedf("topic %s has been deleted at the source since the preview; abort the restore, "+
				"and preview it again", t.Name)
		}
	}
	return nil
}

func (d *driver) fenceWriters(ctx context.Context) error {
	f := d.Ret.ToSource.Fence
	if f == nil {
		return nil
	}
	if exempt, err := aclfence.IsExempt(ctx, d.Kafka, f); err != nil || !exempt {
		return cmp.Or(err,
			halts.Errorf(meta.HaltRefused, "--fence-acl would also deny %s; repeat the command with a super user's "+
				"--admin-config, or abort and stop the producers instead", d.Kafka.Config().Principal()))
	}
	reader, err := d.Env.DialWriter(d.Mirror.Bootstrap, d.Mirror.ClientConfig, d.Ret.ClusterID)
	if err != nil {
		return err
	}
	defer reader.Close()
	return aclfence.ApplyNoting(ctx, d.Kafka, reader, f, func() error { // lifting must not delete a grant that the user adds
		ungranted := *f
		ungranted.Open = nil
		return cmp.Or(d.Update(ctx, func(r *meta.Return) { r.ToSource.Fence = &ungranted }), errors.New("the fence has been amended"))
	})
}

// newerAtSource lists what each replica of the staged topics must save of the source's.
func (d *driver) newerAtSource(spans map[string]meta.SavedTopic) (parts []tasks.Part, err error) {
	image := d.Env.Node.Image()
	for _, t := range d.Ret.Topics {
		span, before := spans[t.Name], t.Past.Saved
		if len(span.Ends) > 0 && !d.Ret.ToSource.Replace && span.ID != t.KafkaID && (!d.Ret.ToSource.Changed || slices.Max(span.Ends) > 0) {
			return nil, halts.Errorf(meta.HaltClients,
				"somebody else has created topic %s at the source; delete it, or abort the restore", t.Name)
		}
		for n, end := range span.Ends {
			what := &tasks.Newer{Topic: span.ID, End: end, Own: writeback.ProducersOf(d.Ret.ID)}
			if n < len(t.Past.Ends) {
				what.Start, what.From = t.Partitions[n].Trim, min(t.Past.Ends[n], end)
				what.Successor, what.RestoredEnd = !localstate.IsSameTopic(image, t.Past.OfID, span.ID), t.Past.Ends[n]
			}
			if before.ID == span.ID && n < len(before.Ends) && before.Ends[n] <= end {
				what.Saved = writeback.Range{From: before.Starts[n], To: before.Ends[n]}
			}
			replicas, err := savers(image, tasks.Part{TopicPartition: types.TopicPartition{Topic: t.Name,
				Partition: int32(n)}, ID: t.ID, Newer: what}, int32(n%len(t.Partitions)))
			if parts = append(parts, replicas...); err != nil {
				return nil, err
			}
		}
	}
	return parts, nil
}

// savers gives a part to each running in-sync replica of a local partition, if they are a majority. A replica that is out
// of sync may lack records, or be unable to open its log.
func savers(image *meta.Image, p tasks.Part, like int32) (parts []tasks.Part, err error) {
	rec, _ := image.Partition(p.ID, like)
	if rec == nil {
		return nil, halts.ErrDeletedHere
	}
	for _, replica := range rec.Replicas {
		if _, running := image.Broker(replica); running && rec.InISR(replica) {
			p.Follower = &replica
			parts = append(parts, p)
		}
	}
	if 2*len(parts) <= len(rec.Replicas) {
		return nil, fmt.Errorf("a majority of the brokers %v must be running and in sync to save the newer records of %s",
			rec.Replicas, p.TopicPartition)
	}
	return parts, nil
}

// mirrorRestored replaces the standby's old copies with the restored topics.
func (d *driver) mirrorRestored(ctx context.Context) error {
	saved, copies, err := d.saveOldCopies(ctx)
	if err != nil {
		return err
	}
	if d.noteEntries(d.Ret.Clone(), saved) { // after the deletion, a repeat would not find the entries
		return d.Update(ctx, func(r *meta.Return) {
			d.noteEntries(r, saved)
			for _, local := range copies {
				noteRepartitioned(d.Env.Node.Image(), r.Topic(local.Record.Name).Past, local.ID, int(local.Record.Partitions))
			}
			d.noteReplaced(r)
		})
	}
	if err := d.keepStaged(ctx); err != nil {
		return err
	}
	for _, local := range copies {
		if err := d.dropOldCopy(ctx, *d.Ret.Topic(local.Record.Name), local); err != nil {
			return err
		}
	}
	if err := d.discardStaged(ctx); err != nil {
		return err
	}
	var unmirrored note.List
	filter, err := mirrorconfig.NewFilter(d.Mirror)
	if err != nil {
		return err
	}
	_ = halts.Await(ctx, func() error { // what stays missing is reported
		image := d.Env.Node.Image()
		unmirrored = nil
		for _, t := range d.Ret.Topics {
			if local, here := image.TopicByName(t.Name); filter.Topic(t.Name) &&
				(!here || localstate.IsReadOnlyCopy(image, d.Mirror.Name, t.Name) &&
					!localstate.IsSameTopic(image, local.ID, t.KafkaID)) {
				unmirrored.AddFor(note.Plain("The standby is not mirroring these topics yet; "+
					"see `tidemark mirror check %s`", d.Mirror.Name), t.Name)
			}
		}
		if e, ok := image.Mirror(d.Mirror.Name); ok && e.Record.Want == meta.WantRunning && len(unmirrored) > 0 {
			return errors.New("not mirrored yet")
		}
		return nil
	})
	return d.Update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.Notes = append(r.Notes, unmirrored.Messages()...)
		if r.IsUndoing() {
			r.Notes = append(r.Notes, notePutBack+": "+phrase.Names(tasks.TopicsOf(d.Parts))+".")
		}
	})
}

// saveOldCopies saves the records of the standby's old copies that are neither restored nor saved
// already. They have those if the source had deleted them, or accepted them just before the deletion.
func (d *driver) saveOldCopies(ctx context.Context) (saved tasks.Report, copies []*meta.Topic, err error) {
	image := d.Env.Node.Image()
	var parts []tasks.Part
	for _, t := range d.Ret.Topics {
		local, _ := image.TopicByName(t.Name)
		if !localstate.IsReadOnlyCopy(image, d.Mirror.Name, t.Name) || localstate.IsSameTopic(image, local.ID, t.KafkaID) {
			continue
		}
		more, err := d.newerHere(image, t, local)
		if err != nil {
			return saved, nil, err
		}
		parts, copies = append(parts, more...), append(copies, local)
	}
	if len(parts) > 0 {
		saved, err = d.inspect(ctx, tasks.SaveCopy, parts)
	}
	return saved, copies, err
}

// newerHere lists what each replica must save of an old copy.
func (d *driver) newerHere(image *meta.Image, t meta.ReturnTopic, local *meta.Topic) (parts []tasks.Part, err error) {
	mirrored := t.Past.Mirrored
	for n := range local.Record.Partitions {
		what := newerIn(t.Past, local.ID, n)
		if what.Successor && !localstate.IsSameTopic(image, local.ID, mirrored.ID) {
			what.DeletedAt = d.Ret.StartedAt - 1
		}
		if what.From > 0 && !outcome.Accepted(d.Ret.Accepted).Has(outcome.StandbyRecords, t.Name) {
			what.Start = t.Partitions[n].Trim
		}
		if int(n) < len(mirrored.Ends) && localstate.IsSameTopic(image, local.ID, mirrored.ID) {
			what.Saved = writeback.Range{From: mirrored.Starts[n], To: mirrored.Ends[n]}
		}
		replicas, err := savers(image, tasks.Part{
			TopicPartition: types.TopicPartition{Topic: t.Name, Partition: n}, ID: local.ID, Newer: what,
		}, n)
		if parts = append(parts, replicas...); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

// dropOldCopy deletes a local topic that has been saved.
func (d *driver) dropOldCopy(ctx context.Context, t meta.ReturnTopic, local *meta.Topic) error {
	return d.Env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		e, ok := image.Mirror(d.Mirror.Name)
		if !ok || !d.IsCurrent(e.Record.SourceRestore) ||
			localstate.CheckFollows(image, d.Mirror.Name, []meta.ReturnTopic{t}, true) != nil {
			return nil, fmt.Errorf("the mirror changed before topic %s was replaced here", t.Name)
		}
		plan, err := control.DeleteTopic(image, local.ID, d.Env.Node.Me())
		_, revision := image.Partition(local.ID, 0)
		plan.If = append(slices.Clip(plan.If), meta.ModRevisionIs(image.Keys().Mirror(e.ID), e.ModRevision), meta.ModRevisionIs(image.Keys().Partition(local.ID, 0), revision))
		return []meta.Plan{plan}, err
	})
}
