package planning

import (
	"context"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// Records that were deleted here since the failover, alone or with a topic that was then recreated.

var (
	noteRecreated = note.Outcome.Of("recreated").Says("These topics were deleted and recreated here since the " +
		"failover, so Kafka still has their predecessors")
	noteRaisesStart = note.Outcome.Of(returnapi.Deletes + "records").
			Says("It DELETES at Kafka the records that were deleted " +
			"here, and any unmirrored records that follow them, in")
	noteTailDeleted = detail("tail-deleted", "Kafka's records go to the vault and are not replayed, "+
		"because they come before a deletion here in")
)

// isRecreated reports whether Kafka's topic is the predecessor of the one here.
func (p *planner) isRecreated(name string) bool {
	at := p.view.Topics[name]
	local, _ := p.image.TopicByName(name)
	return at != nil && p.rec.HasDeleted(at.ID) && p.promotions(local.ID) == 0
}

// startHasMoved reports whether a log start has risen since the failover, as it would have at Kafka.
// Under the standby's own retention, that cannot be told from a deletion that only the standby makes.
func (p *planner) startHasMoved(local *meta.Topic, partition int32, s writeback.Survey) bool {
	rec, _ := p.image.Partition(local.ID, partition)
	if rec == nil || p.early || p.promotions(local.ID) > 0 && p.hasOwnRetention(local) {
		return false
	}
	return s.Start > writeback.StartAtFailover(rec)
}

// findDeletedRecords finds the log starts that Kafka would have by now. It leaves out the records that Kafka's own
// retention is about to delete.
func (p *planner) findDeletedRecords(ctx context.Context) error {
	p.changes.starts = map[types.TopicPartition]types.Offset{}
	if localstate.FeatureLevel(p.env) < meta.LevelFaithful {
		return nil
	}
	moved := p.movedStarts()
	late, err := p.lateTails(ctx, moved)
	if err != nil {
		return err
	}
	byRetention := map[types.Millis]map[types.TopicPartition]types.Offset{}
	starts := map[types.TopicPartition]types.Offset{}
	for tp, s := range moved {
		start, certain := s.DeletedAtKafka()
		if late[tp] {
			start, certain = min(start, s.Tail), min(certain, s.Tail)
		}
		if certain <= s.KafkaStart {
			continue
		}
		retention := p.drafts[tp.Topic].configs.Retention().Ms
		if byRetention[retention] == nil {
			byRetention[retention] = map[types.TopicPartition]types.Offset{}
		}
		byRetention[retention][tp] = certain
		starts[tp] = start
	}
	for retention, ends := range byRetention {
		kept, err := p.firstWithin(ctx, ends, retention)
		if err != nil {
			return err
		}
		for tp, end := range ends {
			if kept[tp] < end {
				p.changes.starts[tp] = starts[tp]
			}
		}
	}
	return nil
}

// isTrimmed reports whether somebody has deleted records of a topic, or shortened its retention, since its failover.
// Otherwise only the retention that Kafka has too can have moved its log starts.
func (p *planner) isTrimmed(local *meta.Topic) bool {
	return local.Record.TrimmedInStay == p.image.CurrentStayOf(local.ID)
}

// movedStarts returns the partitions of trimmed topics whose log start has risen, for another reason than their size limit.
func (p *planner) movedStarts() map[types.TopicPartition]writeback.Survey {
	moved := map[types.TopicPartition]writeback.Survey{}
	for _, name := range p.topics {
		local, _ := p.image.TopicByName(name)
		if p.drafts[name] == nil || !p.isTrimmed(local) {
			continue
		}
		sizeLimit := p.drafts[name].configs.Retention().Bytes
		for n, s := range p.surveys[name] {
			isSameLog := p.earlier(name) != nil && len(s.Map) == 0 || p.isMirroredPartition(local, n)
			// Retention deletes whole segments, and never leaves less than the limit.
			isBySize := sizeLimit >= 0 && s.LogBytes >= sizeLimit && !s.StartsInSegment
			if isSameLog && !isBySize && p.startHasMoved(local, int32(n), s) {
				moved[types.TopicPartition{Topic: name, Partition: int32(n)}] = s
			}
		}
	}
	return moved
}

// lateTails finds the tails that Kafka may have accepted after the failover, from producers that did not move.
// Nothing shows that a deletion here came after them.
func (p *planner) lateTails(
	ctx context.Context, surveys map[types.TopicPartition]writeback.Survey,
) (map[types.TopicPartition]bool, error) {
	ends, failedOver := map[types.TopicPartition]types.Offset{}, map[types.TopicPartition]types.Millis{}
	for tp, s := range surveys {
		if s.Tail == s.KafkaEnd {
			continue
		}
		ends[tp] = s.KafkaEnd
		local, _ := p.image.TopicByName(tp.Topic)
		if rec, _ := p.image.Partition(local.ID, tp.Partition); rec.LastPromotion() != nil {
			failedOver[tp] = rec.LastPromotion().At
		}
	}
	first, err := p.firstSince(ctx, ends, func(tp types.TopicPartition) types.Millis { return failedOver[tp] })
	late := map[types.TopicPartition]bool{}
	for tp, end := range ends {
		late[tp] = first[tp] < end
	}
	return late, err
}

func (p *planner) isMirroredPartition(local *meta.Topic, partition int) bool {
	at := p.view.Topics[local.Record.Name]
	return at != nil && p.ret.ClusterID == p.rec.SourceClusterID &&
		host.IsSourceTopic(p.image, meta.PartitionID{Topic: local.ID, Number: int32(partition)}, at.ID)
}

// placeDeletedRecords adds to a placed topic what becomes of the deleted records that Kafka still has.
func (p *planner) placeDeletedRecords(ctx context.Context, t *meta.ReturnTopic, surveys []writeback.Survey) error {
	if aborted := p.abortedRebuild(*t); aborted != nil {
		for n := range min(len(t.Partitions), len(aborted.Partitions)) {
			if id := aborted.Partitions[n].ObsoleteTail; id != t.KafkaID {
				t.Partitions[n].ObsoleteTail = id
			}
		}
	}
	if p.isRecreated(t.Name) {
		return p.placeRecreated(ctx, t, surveys)
	}
	for n, s := range surveys {
		plan := &t.Partitions[n]
		start, deleted := p.changes.starts[types.TopicPartition{Topic: t.Name, Partition: int32(n)}]
		coversTail := start == s.KafkaEnd && s.Tail < s.KafkaEnd
		if !deleted {
			continue
		}
		if planrecord.Deletes(t.Mode, *plan) && !coversTail { // the mode deletes them anyway
			needsNoReview := s.Tail == s.KafkaEnd && p.carries(meta.CarryChanges)
			if needsNoReview && plan.ObsoleteTail.IsZero() {
				plan.ObsoleteTail = t.KafkaID
			}
			continue
		}
		canRaise := p.deletesByPolicy(t.Name) && !s.Renumbered
		if t.Mode != meta.ModeRebuild && !canRaise {
			p.changes.needsRebuild(t.Name, "records were deleted here, which Kafka cannot do in this topic")
		}
		switch {
		case !p.carries(meta.CarryChanges):
			p.changes.leave("the deletion of records of " + t.Name)
			continue
		case t.Mode == meta.ModeRebuild:
		case !canRaise:
			p.changes.keepsDeleted(t.Name, start-s.KafkaStart)
			continue
		default:
			plan.Start = start
			t.Recopy = t.Recopy || start > s.Mirrored // a mirror could not continue from the failover point
			p.require(t.Name, acl.Delete)
			p.notes.AddFor(noteRaisesStart, t.Name)
		}
		if coversTail {
			plan.ObsoleteTail = t.KafkaID
			p.notes.AddFor(noteTailDeleted, t.Name)
		}
	}
	return nil
}

// deletesByPolicy reports whether Kafka will accept DeleteRecords for a topic.
func (p *planner) deletesByPolicy(topic string) bool {
	return strings.Contains(p.drafts[topic].configs.Final(writeback.CleanupPolicy), "delete")
}

// placeRecreated makes sure that no record of a topic's predecessor comes back unless the operator accepts it.
func (p *planner) placeRecreated(ctx context.Context, t *meta.ReturnTopic, surveys []writeback.Survey) error {
	p.notes.AddFor(noteRecreated, t.Name)
	p.changes.recreated = append(p.changes.recreated, t.Name)
	p.changes.needsRebuild(t.Name, "it was deleted and recreated here")
	var dropped, offsets types.Offset
	if len(p.view.Topics[t.Name].Partitions) > len(surveys) {
		spans, err := p.view.Spans(ctx, p.kafka, []string{t.Name})
		if err != nil {
			return err
		}
		span := spans[t.Name]
		for n := len(surveys); n < len(span.Ends); n++ {
			dropped += span.Ends[n] - span.Starts[n]
		}
		if t.Mode == meta.ModeRebuild {
			t.Dropped = span.Ends[len(surveys):]
		}
	}
	for n, s := range surveys {
		offsets += s.KafkaEnd - s.KafkaStart
		if t.Mode == meta.ModeRebuild {
			t.Partitions[n].ObsoleteTail = t.KafkaID
		}
	}
	switch {
	case offsets+dropped == 0:
	case t.Mode == meta.ModeRebuild:
		p.notes.AddFor(noteTailDeleted, t.Name)
	default:
		p.changes.keepsDeleted(t.Name, offsets+dropped)
	}
	return nil
}

// abortedRebuild returns the plan of an aborted return that may have deleted an earlier topic at Kafka, or nil.
func (p *planner) abortedRebuild(t meta.ReturnTopic) *meta.ReturnTopic {
	if earlier := p.earlier(t.Name); earlier != nil {
		return earlier
	}
	if last := p.rec.Return.Topic(t.Name); last != nil && p.followsAbort() && last.ID == t.ID {
		return last
	}
	return nil
}

// hasLiveTail reports whether a topic's tail has records that no deletion here has made obsolete.
func hasLiveTail(t *meta.ReturnTopic, surveys []writeback.Survey) bool {
	for n, s := range surveys {
		if s.Writers.Any() && !t.DropsTail(n) || len(t.Partitions[n].Truncated) > 0 {
			return true
		}
	}
	return false
}

// withoutDeleted removes from a group's ranges the records that the plan deletes because they were deleted here.
func withoutDeleted(ranges []writeback.Range, t *meta.ReturnTopic, partition int) (left []writeback.Range) {
	if t.DropsTail(partition) {
		return nil
	}
	for _, r := range ranges {
		if !r.Local {
			r.From = max(r.From, t.Partitions[partition].Start)
		}
		if r.From < r.To {
			left = append(left, r)
		}
	}
	return left
}

// replayOfLiveTail returns the advice for a replay, or "" if the whole tail is obsolete. The output of exactly-once
// applications keeps its advice, because they delete it once they have processed it, and write the tail again.
func (p *planner) replayOfLiveTail(t *meta.ReturnTopic, scope string) string {
	if scope == meta.ReplayNone && !planrecord.Has(p.changes.recreated, t.Name) {
		for n := range t.Partitions {
			if t.DropsTail(n) {
				t.Partitions[n].ObsoleteTail = types.TopicID{}
			}
		}
	}
	if !hasLiveTail(t, p.surveys[t.Name]) {
		return ""
	}
	return scope
}
