package kafkareturn

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"tidemark/internal/batch"
	"tidemark/internal/broker/mirror/aclfence"
	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/broker/mirror/logcopy"
	"tidemark/internal/broker/mirror/mirrorconfig"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/core/verdict"
	"tidemark/internal/core/writeback"
	"tidemark/internal/source"
	"tidemark/internal/vault"
)

// quietPeriod is how long topics must get no records before they are saved and deleted.
const quietPeriod = time.Second

// newer says which records of a partition a restore must save.
type newer struct {
	// Topic is the id of the source's topic.
	Topic types.TopicID
	// Start and From are where the restored log starts and ends. Below From, only what it does not have is saved.
	Start, From types.Offset
	// Saved is a range of the log that needs no saving.
	Saved writeback.Range
	End   types.Offset
	// Own are the producers of an earlier attempt, whose batches are left out.
	Own writeback.Producers
}

// busyError names topics that are being written.
type busyError []string

func (e busyError) Error() string {
	return "stop the producers of these topics at the source, and let their transactions end: " + verdict.Names(e)
}

// spans returns the offsets of those topics that Kafka has.
func (view kafkaView) spans(ctx context.Context, kafka source.Writer, topics []string) (map[string]meta.SavedTopic, error) {
	spans, _, err := view.spansAndOpen(ctx, kafka, topics)
	return spans, err
}

// spansAndOpen also reports which topics have an open transaction or unreplicated records.
func (view kafkaView) spansAndOpen(ctx context.Context, kafka source.Writer, topics []string) (spans map[string]meta.SavedTopic, open map[string]bool, err error) {
	var parts []part
	for _, name := range view.existing(topics) {
		for n := range view.topics[name].Partitions {
			parts = append(parts, part{TopicPartition: types.TopicPartition{Topic: name, Partition: int32(n)}})
		}
	}
	bounds := view.bounds(ctx, kafka, parts)
	spans, open = map[string]meta.SavedTopic{}, map[string]bool{}
	for _, p := range parts {
		b, s := bounds[p.TopicPartition], spans[p.Topic]
		if b.Err != nil {
			return nil, nil, fmt.Errorf("%s: %w", p.TopicPartition, b.Err)
		}
		spans[p.Topic] = meta.SavedTopic{ID: view.topics[p.Topic].ID, Starts: append(s.Starts, b.Start), Ends: append(s.Ends, b.End)}
		open[p.Topic] = open[p.Topic] || b.Stable < b.End
	}
	return spans, open, nil
}

// awaitQuiet returns the topics' offsets, or a busyError if they are being written.
func awaitQuiet(ctx context.Context, kafka source.Writer, view kafkaView, topics []string) (map[string]meta.SavedTopic, error) {
	before, err := view.spans(ctx, kafka, topics)
	if err != nil || len(before) == 0 {
		return before, err
	}
	host.Sleep(ctx, quietPeriod)
	after, open, err := view.spansAndOpen(ctx, kafka, topics)
	busy := slices.DeleteFunc(view.existing(topics), func(name string) bool { return !open[name] && slices.Equal(before[name].Ends, after[name].Ends) })
	if err == nil && len(busy) > 0 {
		err = busyError(busy)
	}
	return after, err
}

// saveReplaced puts every record that recreating the topics would lose in the vault.
func (d *driver) saveReplaced(ctx context.Context) error {
	if d.ret.Prepared { // an earlier attempt may have left transactions open
		if _, err := d.run(ctx, taskClose, d.parts); err != nil && !isPermanent(err) {
			return err
		}
	}
	groups, err := affectedGroups(ctx, d.kafka, d.ret)
	if err = cmp.Or(d.checkTopics(), err); err != nil {
		return err
	}
	offsets, later := groups.withLaterGroups(d.ret)
	if err := groups.checkIdle(offsets); err != nil {
		return err
	}
	if err := d.fenceWriters(ctx); err != nil {
		return err
	}
	view, err := viewKafka(ctx, d.kafka, topicsOf(d.parts))
	if err != nil {
		return err
	}
	spans, err := awaitQuiet(ctx, d.kafka, view, topicsOf(d.parts))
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
	saved, err := d.inspect(ctx, taskSaveNewer, parts)
	if err != nil {
		return err
	}
	image, notes := d.env.Node.Image(), d.vaultNotes(saved)
	notes.about(noteLaterGroups, later...)
	return d.update(ctx, func(r *meta.Return) {
		// A new id gives the copy new producers, and makes the leaders forget the previous attempt.
		r.ID, r.Phase, r.Prepared, r.Notes = d.env.IDs.Fresh(), meta.ReturnPreparing, false, append(r.Notes, notes.lines()...)
		recordOld(r, spans, groups)
		r.ToSource.Changed, r.ToSource.Offsets = true, offsets
		for _, t := range r.Topics {
			t.Past.Saved = spans[t.Name]
			if local, ok := image.TopicByName(t.Name); ok && !t.Past.Saved.ID.IsZero() && isSameTopic(image, local.ID, t.Past.Saved.ID) {
				t.Past.Mirrored = t.Past.Saved
			}
		}
	})
}

// checkPlanned fails if somebody has replaced a topic between the preview and the restore's first change.
func (d *driver) checkPlanned(spans map[string]meta.SavedTopic) error {
	for _, t := range d.ret.Topics {
		if old := t.Past.Old; old != nil && !d.ret.ToSource.Changed && old.Span.ID != spans[t.Name].ID {
			return permanentf("topic %s has been deleted at the source since the preview; abort the restore, and preview it again", t.Name)
		}
	}
	return nil
}

func (d *driver) fenceWriters(ctx context.Context) error {
	f := d.ret.ToSource.Fence
	if f == nil {
		return nil
	}
	if exempt, err := aclfence.IsExempt(ctx, d.kafka, f); err != nil || !exempt {
		return cmp.Or(err, haltf(meta.HaltRefused, "--fence-acl would also deny %s; repeat the command with a super user's --admin-config, or abort and stop the producers instead", d.kafka.Config().Principal()))
	}
	reader, err := d.env.DialWriter(d.rec.Bootstrap, d.rec.ClientConfig, d.ret.ClusterID)
	if err != nil {
		return err
	}
	defer reader.Close()
	return aclfence.ApplyNoting(ctx, d.kafka, reader, f, func() error { // lifting must not delete a grant that the user adds
		ungranted := *f
		ungranted.Open = nil
		return cmp.Or(d.update(ctx, func(r *meta.Return) { r.ToSource.Fence = &ungranted }), errors.New("the fence has been amended"))
	})
}

// newerAtSource lists what each replica of the staged topics must save of the source's.
func (d *driver) newerAtSource(spans map[string]meta.SavedTopic) (parts []part, err error) {
	image := d.env.Node.Image()
	for _, t := range d.ret.Topics {
		span, before := spans[t.Name], t.Past.Saved
		if len(span.Ends) > 0 && !d.ret.ToSource.Replace && span.ID != t.KafkaID && (!d.ret.ToSource.Changed || slices.Max(span.Ends) > 0) {
			return nil, haltf(meta.HaltClients, "somebody else has created topic %s at the source; delete it, or abort the restore", t.Name)
		}
		for n, end := range span.Ends {
			what := &newer{Topic: span.ID, End: end, Own: writeback.ProducersOf(d.ret.ID)}
			if n < len(t.Past.Ends) {
				what.Start, what.From = t.Partitions[n].Trim, min(t.Past.Ends[n], end)
			}
			if before.ID == span.ID && n < len(before.Ends) && before.Ends[n] <= end {
				what.Saved = writeback.Range{From: before.Starts[n], To: before.Ends[n]}
			}
			replicas, err := savers(image, part{TopicPartition: types.TopicPartition{Topic: t.Name, Partition: int32(n)}, ID: t.ID, Newer: what}, int32(n%len(t.Partitions)))
			if parts = append(parts, replicas...); err != nil {
				return nil, err
			}
		}
	}
	return parts, nil
}

// savers gives a part to each running replica of a local partition, if they are a majority.
func savers(image *meta.Image, p part, like int32) (parts []part, err error) {
	rec, _ := image.Partition(p.ID, like)
	if rec == nil {
		return nil, errDeletedHere
	}
	for _, replica := range rec.Replicas {
		if _, running := image.Broker(replica); running {
			p.Follower = &replica
			parts = append(parts, p)
		}
	}
	if 2*len(parts) <= len(rec.Replicas) {
		return nil, fmt.Errorf("a majority of the brokers %v must be running to save the newer records of %s", rec.Replicas, p.TopicPartition)
	}
	return parts, nil
}

func (d *driver) vaultNotes(saved report) (notes findings) {
	advice := fmt.Sprintf("Once the restore has ended, and before the producers start, replay those that you want back with `tidemark vault replay ID --bootstrap %s`. They are in these entries",
		source.ShellWord(d.ret.Bootstrap[0]))
	byTopic := map[string][]string{}
	for _, r := range saved.Results {
		byTopic[r.Topic] = append(byTopic[r.Topic], r.Entries...)
	}
	for _, r := range saved.Results {
		if entries := byTopic[r.Topic]; len(entries) > 0 && len(notes.order) < linesShown {
			notes.about("Some records of "+r.Topic+" are only in the vault. "+advice, slices.Compact(slices.Sorted(slices.Values(entries)))...)
			delete(byTopic, r.Topic)
		}
	}
	return notes
}

// saveNewerAtSource saves what the source's partition has and the staged one does not.
func (v *visit) saveNewerAtSource() (err error) {
	if v.bounds == nil || v.view.topics[v.Topic].ID != v.Newer.Topic {
		return errors.New("the topic has been deleted at the source meanwhile")
	}
	var staged logcopy.Log
	if rec, _ := v.env.Node.Image().Partition(v.ID, v.Partition); rec != nil {
		if staged, err = v.openLocal(); err != nil {
			return err
		}
	}
	v.ID, staged.Start = v.Newer.Topic, max(staged.Start, v.Newer.Start)
	return v.saveNewer(v.kafkaLog(v.bounds.Start, v.Newer.End), staged)
}

// saveNewerHere saves a local log from Newer.From on. If Newer.End is set, it saves only the records
// below it, and the markers of their transactions.
func (v *visit) saveNewerHere() error {
	local, err := v.openLocal()
	if err != nil {
		return err
	}
	held := local // a read replaces the bytes of the previous one
	held.Read = func(from types.Offset) ([]byte, error) {
		raw, err := local.Read(from)
		v.localBytes = nil
		return raw, err
	}
	if v.Newer.End == 0 {
		return v.saveNewer(held, held)
	}
	straddling, err := logcopy.FindStraddling(held, min(v.Newer.End, held.End))
	if err != nil {
		return err
	}
	held.Start, held.End = max(held.Start, v.Newer.From), straddling.End
	_, err = v.keep(vault.CauseSourceTail, held, func(w io.Writer) error { return logcopy.ExportMissing(w, held, logcopy.Log{}, straddling) })
	return err
}

func (v *visit) saveNewer(from, restored logcopy.Log) error {
	what, tail := v.Newer, from
	if tail.Start = max(from.Start, what.From); what.Saved.From <= tail.Start && what.Saved.To > 0 {
		tail.Start = max(from.Start, what.Saved.To)
	} else {
		straddling, err := logcopy.FindStraddling(from, what.From)
		if err != nil {
			return err
		}
		from.End = min(from.End, straddling.End)
		if _, err := v.keep(vault.CauseSourceOnly, from, func(w io.Writer) error {
			return logcopy.ExportMissing(foreignBatches{w, what.Own}, from, restored, straddling)
		}); err != nil {
			return err
		}
	}
	_, err := v.keep(vault.CauseSourceTail, tail, func(w io.Writer) error { return logcopy.Export(foreignBatches{w, what.Own}, tail) })
	return err
}

// foreignBatches takes one batch per write, and drops those of a restore's own producers.
type foreignBatches struct {
	io.Writer
	own writeback.Producers
}

func (w foreignBatches) Write(raw []byte) (int, error) {
	if h, err := batch.ParseHeader(raw); err != nil || w.own != 0 && w.own.Owns(h.ProducerID) {
		return len(raw), err
	}
	return w.Writer.Write(raw)
}

func isOrphaned(image *meta.Image, id types.TopicID) bool {
	rec, _ := image.Partition(id, 0)
	return sourceloss.IsOrphan(rec)
}

// notesMax bounds the notes about single topics, each of which restarts the driver.
const notesMax = 3 * linesShown

const noteMoreNewer = "Some records of more topics are only in the vault. `tidemark vault list` shows their entries."

// mirrorRestored replaces the standby's old copies with the restored topics.
func (d *driver) mirrorRestored(ctx context.Context) error {
	for _, t := range d.ret.Topics {
		image := d.env.Node.Image()
		if local, _ := image.TopicByName(t.Name); isReadOnlyCopy(image, d.rec.Name, t.Name) && !isSameTopic(image, local.ID, t.KafkaID) {
			if notes, err := d.dropOldCopy(ctx, t, local); err != nil {
				return err
			} else if len(notes) > 0 && !slices.Contains(d.ret.Notes, noteMoreNewer) {
				if len(d.ret.Notes) >= notesMax {
					notes = []string{noteMoreNewer}
				}
				return d.update(ctx, func(r *meta.Return) { r.Notes = append(r.Notes, notes...) })
			}
		}
	}
	if err := d.discardStaged(ctx); err != nil {
		return err
	}
	var unmirrored findings
	filter, err := mirrorconfig.NewFilter(d.rec)
	if err != nil {
		return err
	}
	_ = propagated(ctx, func() error { // what stays missing is reported
		image := d.env.Node.Image()
		unmirrored = findings{}
		for _, t := range d.ret.Topics {
			if local, here := image.TopicByName(t.Name); filter.Topic(t.Name) && (!here || isReadOnlyCopy(image, d.rec.Name, t.Name) && !isSameTopic(image, local.ID, t.KafkaID)) {
				unmirrored.about("The standby is not mirroring these topics yet; see `tidemark mirror check "+d.rec.Name+"`", t.Name)
			}
		}
		if e, ok := image.Mirror(d.rec.Name); ok && e.Record.Want == meta.WantRunning && len(unmirrored.order) > 0 {
			return errors.New("not mirrored yet")
		}
		return nil
	})
	return d.update(ctx, func(r *meta.Return) {
		r.Phase, r.Notes = meta.ReturnDone, append(r.Notes, unmirrored.lines()...)
		if r.IsUndoing() {
			r.Phase, r.Notes = meta.ReturnAborted, append(r.Notes, notePutBack+": "+verdict.Names(topicsOf(d.parts))+".")
		}
	})
}

// dropOldCopy deletes a local topic, after saving the records that are neither restored nor saved
// already. It has those if the source had deleted them, or accepted them just before the deletion.
func (d *driver) dropOldCopy(ctx context.Context, t meta.ReturnTopic, local *meta.Topic) (notes []string, err error) {
	image, mirrored := d.env.Node.Image(), t.Past.Mirrored
	var parts []part
	for n := range local.Record.Partitions {
		what := &newer{}
		if local.ID == t.Past.OfID && int(n) < len(t.Past.Ends) && !t.Past.Archived {
			what.From = t.Past.Ends[n]
		}
		if int(n) < len(mirrored.Ends) && isSameTopic(image, local.ID, mirrored.ID) {
			what.Saved = writeback.Range{From: mirrored.Starts[n], To: mirrored.Ends[n]}
		}
		replicas, err := savers(image, part{TopicPartition: types.TopicPartition{Topic: t.Name, Partition: n}, ID: local.ID, Newer: what}, n)
		if parts = append(parts, replicas...); err != nil {
			return nil, err
		}
	}
	saved, err := d.inspect(ctx, taskSaveCopy, parts)
	if err != nil {
		return nil, err
	}
	err = d.env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		e, ok := image.Mirror(d.rec.Name)
		if !ok || !d.isCurrent(e.Record.SourceRestore) || checkFollows(image, d.rec.Name, []meta.ReturnTopic{t}, true) != nil {
			return nil, fmt.Errorf("the mirror changed before topic %s was replaced here", t.Name)
		}
		plan, err := control.DeleteTopic(image, local.ID, d.env.Node.Me())
		_, revision := image.Partition(local.ID, 0)
		plan.If = append(slices.Clip(plan.If), meta.ModRevisionIs(image.Keys().Mirror(e.ID), e.ModRevision), meta.ModRevisionIs(image.Keys().Partition(local.ID, 0), revision))
		return []meta.Plan{plan}, err
	})
	found := d.vaultNotes(saved)
	return found.lines(), err
}
