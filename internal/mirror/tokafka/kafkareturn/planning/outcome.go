package planning

import (
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// planOutcome checks the rehearsal of a return, and computes its difference.
func (p *planner) planOutcome(ctx context.Context) error {
	if slices.ContainsFunc(p.ret.Topics, func(t meta.ReturnTopic) bool { return t.Mode == "" || p.drafts[t.Name] == nil }) {
		return nil
	}
	grants, err := p.planRehearsal(ctx)
	if err != nil {
		return err
	}
	p.shown.Grants = append(p.shown.Grants, grants...)
	rebuilt := planrecord.NamesOf(p.deleted(p.ret.Topics))
	placed := p.earlierPlacements()
	affected := func(share string) bool {
		isShortened := len(rebuilt) > 0 || len(p.truncated.brokers) > 0
		return isShortened || p.followsAbort() || len(p.ret.Earlier) > 0 || planrecord.Has(p.moving.Names, share)
	}
	before, err := kafkastate.Read(ctx, p.kafka, kafkastate.Scope{
		Topics: p.topics, Groups: kafkastate.AllGroups, Shares: affected,
	})
	if err != nil {
		return err
	}
	for name, d := range p.drafts {
		t := before.Topics[name]
		t.Own, t.Defaults = d.configs.Set, map[string]string{}
		maps.Copy(t.Defaults, d.configs.Inherited)
		before.Topics[name] = t
	}
	before.ACLs, before.Quotas = p.carried.acls, p.carried.quotas
	kept, err := p.planOldOffsets(ctx, before, rebuilt, placed)
	if err != nil {
		return err
	}
	maps.DeleteFunc(before.Offsets, func(at outcome.Position, _ types.Offset) bool {
		o := meta.RestoredOffset{Group: at.Group, Topic: at.Topic, Partition: at.Partition}
		return p.changes.drops(o, p.ret.Topic(at.Topic))
	})
	facts := p.relateSurveys()
	facts.Deletions = p.deletionChanges()
	if err := p.addOlderAtKafka(ctx, facts); err != nil {
		return err
	}
	p.warnOfMovedMetadata()
	p.shown.Difference = p.difference(before, append(kept, p.moving.Translated(p.ret)...), facts)
	return nil
}

// planOldOffsets records the positions that the return overwrites, and those that Kafka deletes
// with rebuilt topics. It returns those of the latter that the return can give back.
func (p *planner) planOldOffsets(
	ctx context.Context, before kafkastate.Snapshot, rebuilt []string, placed placements,
) (kept []meta.RestoredOffset, err error) {
	if localstate.FeatureLevel(p.env) < meta.LevelCheckedPlans {
		return nil, nil
	}
	groups := before.Groups
	p.warnOfLostOffsets(groups)
	denied, err := p.kafka.DeniedGroups(ctx, planrecord.GroupsOf(groups.On(rebuilt)))
	if err != nil {
		return nil, err
	}
	var active []string
	for _, o := range groups.On(rebuilt) {
		surveys := p.surveys[o.Topic]
		if int(o.Partition) >= len(surveys) || p.changes.drops(o, p.ret.Topic(o.Topic)) {
			continue
		}
		s, atKafka := surveys[o.Partition], o
		if local, known := placed[bare(o)]; known {
			// The difference must compare offsets of one numbering.
			before.Offsets[outcome.Position{Group: o.Group, TopicPartition: planrecord.PartitionOf(o)}] = local
			o.Offset = outcome.KeptOffset(local, s.End, s.Start)
		} else {
			o.Offset = outcome.KeptOffset(o.Offset, sameOffsetsBelow(s), s.Start)
		}
		staysActive := groups.Active[o.Group] && !planrecord.Has(p.moving.Names, o.Group)
		waived := outcome.Accepted(p.ret.Accepted).Has(outcome.GroupPosition, o.Topic)
		if slices.Contains(denied, o.Group) || staysActive && waived {
			continue
		}
		kept = append(kept, p.withoutDistances(atKafka, o.Offset, s))
		if staysActive {
			active = append(active, o.Group)
		}
	}
	overwritten := slices.DeleteFunc(groups.On(p.topics), func(o meta.RestoredOffset) bool {
		return planrecord.Has(rebuilt, o.Topic)
	})
	corrected := p.keepPlacements(slices.DeleteFunc(slices.Clone(overwritten), func(o meta.RestoredOffset) bool {
		return p.changes.drops(o, p.ret.Topic(o.Topic))
	}), placed)
	p.waitForMembers(slices.Compact(planrecord.Sorted(append(active, groups.Running(corrected)...))))
	p.ret.OldOffsets = slices.SortedFunc(slices.Values(slices.Concat(kept, overwritten)), planrecord.CompareOffsets)
	if len(corrected) == 0 {
		return kept, nil
	}
	p.notes.AddFor(warning("offsets-corrected", "After the copy, the return corrects offsets at Kafka that do not fit "+
		"it. Until then, do not start these groups"), planrecord.GroupsOf(corrected)...)
	return kept, p.requireGroups(ctx, planrecord.GroupsOf(corrected))
}

// sameOffsetsBelow returns the offset below which the two logs have each record at the same offset.
func sameOffsetsBelow(s writeback.Survey) types.Offset {
	if len(s.Map) > 0 {
		return s.Map[0].Above
	}
	return s.Tail
}

// relateSurveys says which records each partition shares with Kafka's, and what is to be written.
func (p *planner) relateSurveys() outcome.Facts {
	facts := outcome.Facts{Logs: map[types.TopicPartition]outcome.Log{}, ExpireAnyway: true} // checkRetention blocks on any others
	facts.Needs, facts.MayAllowEveryone = p.carried.needs, p.carried.mayAllowEveryone
	for _, t := range p.ret.Topics {
		for n, s := range p.surveys[t.Name] {
			log := outcome.Log{
				Shared: s.Tail, Deleted: p.deletedBelow(t, int32(n), s), Bytes: s.Backlog.Bytes, Fillers: s.Backlog.Gaps,
			}
			log.Deleted = max(log.Deleted, t.Partitions[n].Start)
			log.Obsolete = t.DropsTail(n)
			if t.Partitions[n].Sparse > 0 { // a filler record takes about a byte
				log.Bytes, log.Fillers = log.Bytes+log.Fillers, 0
			}
			if t.Recopy && !t.Recreates() && len(s.Map) == 0 {
				log.OnlyAtStandby = int64(max(0, min(s.KafkaStart, s.Tail)-s.Start))
			}
			if f := s.Forecast; f != nil && f.Due > 0 {
				log.Expired = t.Partitions[n].Map.Position(f.Kept)
			}
			facts.Logs[types.TopicPartition{Topic: t.Name, Partition: int32(n)}] = log
		}
		for n := range t.Dropped {
			facts.Logs[types.TopicPartition{Topic: t.Name, Partition: int32(len(t.Partitions) + n)}] = outcome.Log{Obsolete: true}
		}
	}
	return facts
}

// deletedBelow returns the offset below which a primary has deleted a partition's records: Kafka
// before the failover, or this cluster since. What the standby left out by itself does not count.
func (p *planner) deletedBelow(t meta.ReturnTopic, partition int32, s writeback.Survey) types.Offset {
	rec, _ := p.image.Partition(t.ID, partition)
	local, _ := p.image.Topic(t.ID)
	if len(rec.Promotions) == 0 || t.MayExpire { // with --allow-expiry, Kafka's retention decides
		return s.Start
	}
	promotion := rec.Promotions[len(rec.Promotions)-1]
	leftOut := promotion.Coverage.Omitted+promotion.Coverage.BelowStart > 0
	if !leftOut && !p.hasOwnRetention(local) || p.startHasMoved(local, partition, s) {
		return s.Start
	}
	return promotion.SourceStart
}

// hasOwnRetention reports whether the standby had its own limits for a topic, even if they have been changed since.
func (p *planner) hasOwnRetention(local *meta.Topic) bool {
	settings, _ := mirrorconfig.SettingsOf(p.env.Config.Mirror, p.rec.Settings) // falls back to the node's
	policy := topicconfig.Policy{Node: p.env.Config, Mirror: settings}
	return len(local.Record.SourceRetention) > 0 || policy.IsStandbyLimit(writeback.RetentionMs, local.Record) ||
		policy.IsStandbyLimit(writeback.RetentionBytes, local.Record)
}
