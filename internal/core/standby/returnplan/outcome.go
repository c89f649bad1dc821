package returnplan

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
)

// planOutcome checks the rehearsal of a return, and computes its difference. deleted are the group offsets that Kafka is
// to lose, sorted.
func planOutcome(p *Planning, deleted []meta.RestoredOffset, c carried, ms types.Millis, endless bool) {
	if slices.ContainsFunc(p.Topics, func(t *TopicDraft) bool { return t.Plan.Mode == "" || t.Target.Failure != nil }) {
		return
	}
	d, state := p.Draft, p.state()
	d.CheckReplacement()
	before := outcome.State{Topics: map[string]outcome.Topic{}, Running: state.Active, ACLs: c.acls, Quotas: c.quotas}
	for _, t := range p.Topics {
		at := state.Topics[t.Name]
		at.Own, at.Defaults = t.Target.Configs.Set, map[string]string{}
		maps.Copy(at.Defaults, t.Target.Configs.Inherited)
		if t.Copying != nil {
			at.Starts, at.Ends = t.spansBeforeCopy()
		}
		before.Topics[t.Name] = at
	}
	positions := newPositions(p, state, deleted)
	kept := positions.plan()
	before.Offsets = positions.before
	facts := outcome.Facts{
		Logs: relateLogs(p), Needs: c.needs, MayAllowEveryone: c.acls != nil && p.Facts.Security.MayAllowEveryone,
		Deletions: deletionChanges(p, deleted), Ms: ms, Endless: endless,
		ExpireAnyway: true, // checkRetention blocks on any others
	}
	checkSpace(p, facts)
	moved := p.Facts.Groups.Translated(d.Return)
	warnOfMovedMetadata(p, moved)
	p.Shown.Difference = d.Difference(before, append(kept, moved...), facts)
	d.WarnOfHiddenGroups(state)
}

// relateLogs says which records each partition shares with Kafka's, and what is to be written.
func relateLogs(p *Planning) map[types.TopicPartition]outcome.Log {
	logs := map[types.TopicPartition]outcome.Log{}
	for _, t := range p.Topics {
		for n, s := range t.Surveys {
			placed := t.Plan.Partitions[n]
			log := outcome.Log{
				Shared: s.Tail, Deleted: max(t.deletedBelow(n), placed.Start), Obsolete: t.Plan.DropsTail(n),
				Bytes: s.Backlog.Bytes + t.DeliveredBytes(n), Fillers: s.Backlog.Gaps,
				IsCut: meta.RemovesTail(t.Plan.Mode), IsRewritten: t.Plan.Mode == meta.ModeRewrite,
				IsFetched: p.Draft.way().KeepsBatches,
			}
			if f := s.Forecast; f != nil && !log.IsFetched { // merged batches can compress worse
				log.Bytes += max(0, f.Work.Bytes-s.Backlog.Bytes)
			}
			if t.Copying != nil { // the first plan has found room for it
				log.Bytes, log.Fillers = 0, 0
			}
			if placed.Sparse > 0 { // a filler record takes about a byte
				log.Bytes, log.Fillers = log.Bytes+log.Fillers, 0
			}
			if t.Plan.Recopy && !t.Whole.Draft.way().KeepsBatches && !t.Plan.StartsOver() && len(s.Map) == 0 {
				log.OnlyAtStandby = int64(max(0, min(s.KafkaStart, s.Tail)-s.Start))
			}
			if f := s.Forecast; f != nil && f.Due > 0 {
				log.Expired = placed.Map.Position(f.Kept)
			}
			expireOlderAtKafka(t, n, &log)
			logs[t.Partition(n)] = log
		}
		for n := range t.Plan.Dropped {
			logs[t.Partition(len(t.Surveys)+n)] = outcome.Log{Obsolete: true}
		}
	}
	return logs
}

// deletionChanges returns the part of a plan's difference that the two states do not show.
func deletionChanges(p *Planning, deleted []meta.RestoredOffset) []outcome.Change {
	list := outcome.DeletionChanges(p.Draft.Return, deleted)
	for _, t := range p.Topics {
		if t.keptDeleted > 0 {
			list = append(list, outcome.KeepsDeleted(t.Name, t.keptDeleted))
		}
	}
	if p.Facts.Changes.IsIncomplete && p.carries(meta.CarryChanges) {
		list = append(list, outcome.Change{Kind: outcome.KindDeletion, Harm: outcome.UnrecordedChanges, Text: fmt.Sprintf(
			"Kafka does not get all changes, because only %d of each kind are recorded", meta.StayEntriesMax)})
	}
	return list
}

// warnOfMovedMetadata names the groups whose metadata a return does not take to Kafka with their sorted offsets.
func warnOfMovedMetadata(p *Planning, moved []meta.RestoredOffset) {
	for _, g := range p.Facts.Groups.Moving {
		isCleared := func(o planrecord.Position) bool {
			key := meta.RestoredOffset{Group: g.Name, Topic: o.Topic, Partition: o.Partition}
			i, found := slices.BinarySearchFunc(moved, key, planrecord.CompareOffsets)
			return found && moved[i].Metadata != o.Metadata
		}
		if slices.ContainsFunc(g.Offsets, isCleared) {
			p.Draft.Notes.AddFor(NoteMetadataCleared, g.Name)
		}
	}
}
