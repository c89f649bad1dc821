package returnplan

import (
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// Records that were deleted here since the failover, alone or with a topic that was then recreated.

var (
	noteRecreated = note.Outcome.Of("recreated").Says("These topics were deleted and recreated here since the " +
		"failover, so Kafka still has their predecessors")
	noteRaisesStart = note.Outcome.Of(returnapi.Deletes + "records").Says("It DELETES at Kafka the records that were " +
		"deleted here, and any unmirrored records that follow them, in")
	noteTailDeleted = detail("tail-deleted", "Kafka's records go to the vault and are not replayed, "+
		"because they come before a deletion here in")
)

// firstSince returns the offset of a partition's first record at Kafka that is not older than a time, up to an end.
func (p *planning) firstSince(tp types.TopicPartition, since types.Millis, end types.Offset) types.Offset {
	first, known := ask(p, p.facts.Known.Times, TimeQuestion{TopicPartition: tp, Since: since})
	if !known || first < 0 {
		return end
	}
	return min(first, end)
}

// firstWithin returns the offset of a partition's first record at Kafka that a retention.ms keeps, up to an end.
func (p *planning) firstWithin(tp types.TopicPartition, retention types.Millis, end types.Offset) types.Offset {
	if retention < 0 {
		return 0
	}
	return p.firstSince(tp, max(0, p.facts.Now-retention), end)
}

// hasLateTail reports whether Kafka may have accepted a partition's tail after the failover, from producers that did
// not move.
func (t *topic) hasLateTail(n int) bool {
	var failedOver types.Millis
	if failover := t.Partitions[n].Failover; failover != nil {
		failedOver = failover.At
	}
	s := t.surveys[n]
	return hasTail(s) && t.p.firstSince(t.partition(n), failedOver, s.KafkaEnd) < s.KafkaEnd
}

// startHasMoved reports whether a log start has risen since the failover, as it would have at Kafka.
// Under the standby's own retention, that cannot be told from a deletion that only the standby makes.
func (t *topic) startHasMoved(n int) bool {
	if t.p.facts.Early || t.Promotions > 0 && t.HadOwnRetention {
		return false
	}
	return t.surveys[n].Start > t.Partitions[n].StartAtFailover
}

// wasTrimmed reports whether a partition's log start has risen for another reason than the retention that Kafka has too.
func (t *topic) wasTrimmed(n int) bool {
	if t.target.Failure != nil || !t.IsTrimmed || t.p.facts.Level < meta.LevelFaithful {
		return false
	}
	s, sizeLimit := t.surveys[n], t.target.Configs.Retention().Bytes
	isSameLog := t.earlier != nil && len(s.Map) == 0 || t.Partitions[n].WasMirrored
	// Retention deletes whole segments, and never leaves less than the limit.
	isBySize := sizeLimit >= 0 && s.LogBytes >= sizeLimit && !s.StartsInSegment
	return isSameLog && !isBySize && t.startHasMoved(n)
}

// isPurged reports whether Kafka Streams deletes the topic's records once it has read them. It has never read a tail.
func (t *topic) isPurged() bool { return txnhistory.IsRepartition(t.Name) }

// raisedStart returns the log start that Kafka would have by now, if it has a lower one. It leaves out the records that
// Kafka's own retention is about to delete.
func (t *topic) raisedStart(n int) (start types.Offset, isRaised bool) {
	if !t.wasTrimmed(n) {
		return 0, false
	}
	s := t.surveys[n]
	start, certain := s.DeletedAtKafka()
	if t.isPurged() || t.hasLateTail(n) { // nothing shows that the deletion here concerns the tail
		start, certain = min(start, s.Tail), min(certain, s.Tail)
	}
	if certain <= s.KafkaStart {
		return 0, false
	}
	return start, t.p.firstWithin(t.partition(n), t.target.Configs.Retention().Ms, certain) < certain
}

// placeDeletedRecords adds to a placed topic what becomes of the deleted records that Kafka still has.
func (t *topic) placeDeletedRecords() {
	if aborted := t.abortedRebuild(); aborted != nil {
		for n := range min(len(t.plan.Partitions), len(aborted.Partitions)) {
			if id := aborted.Partitions[n].ObsoleteTail; id != t.plan.KafkaID {
				t.plan.Partitions[n].ObsoleteTail = id
			}
		}
	}
	if t.isRecreatedHere() {
		t.placeRecreated()
		return
	}
	for n := range t.surveys {
		if start, isRaised := t.raisedStart(n); isRaised {
			t.raiseStart(n, start)
		}
	}
}

// raiseStart plans the deletion of a partition's records below an offset at Kafka.
func (t *topic) raiseStart(n int, start types.Offset) {
	s, plan, placed := t.surveys[n], t.plan, &t.plan.Partitions[n]
	coversTail := start == s.KafkaEnd && hasTail(s)
	carries := t.p.carries(meta.CarryChanges)
	if planrecord.Deletes(plan.Mode, *placed) && !coversTail { // the mode deletes them anyway
		needsNoReview := !hasTail(s) && carries
		if needsNoReview && placed.ObsoleteTail.IsZero() {
			placed.ObsoleteTail = plan.KafkaID
		}
		return
	}
	canRaise := strings.Contains(t.target.Configs.Final(writeback.CleanupPolicy), "delete") && !s.Renumbered
	if plan.Mode != meta.ModeRebuild && !canRaise {
		t.needsRebuild = "records were deleted here, which Kafka cannot do in this topic"
	}
	switch {
	case !carries:
		t.p.leave("the deletion of records of " + t.Name)
		return
	case plan.Mode == meta.ModeRebuild:
	case !canRaise:
		t.keptDeleted += int64(start - s.KafkaStart)
		return
	default:
		placed.Start = start
		plan.Recopy = plan.Recopy || start > s.Mirrored // a mirror could not continue from the failover point
		t.p.draft.Require(t.Name, acl.Delete)
		t.add(noteRaisesStart)
	}
	if coversTail {
		placed.ObsoleteTail = plan.KafkaID
		t.add(noteTailDeleted)
	}
}

// placeRecreated makes sure that no record of the topic's predecessor comes back unless the operator accepts it.
func (t *topic) placeRecreated() {
	t.add(noteRecreated)
	t.needsRebuild = "it was deleted and recreated here"
	rebuilds := t.plan.Mode == meta.ModeRebuild
	var offsets types.Offset
	for n, s := range t.surveys {
		offsets += s.KafkaEnd - s.KafkaStart
		if rebuilds {
			t.plan.Partitions[n].ObsoleteTail = t.plan.KafkaID
		}
	}
	if t.at.Partitions > len(t.surveys) {
		at := t.p.state().Topics[t.Name]
		for n := len(t.surveys); n < len(at.Ends); n++ {
			offsets += at.Ends[n] - at.Starts[n]
			if rebuilds {
				t.plan.Dropped = append(t.plan.Dropped, at.Ends[n])
			}
		}
	}
	switch {
	case offsets == 0:
	case rebuilds:
		t.add(noteTailDeleted)
	default:
		t.keptDeleted += int64(offsets)
	}
}

// abortedRebuild returns the plan of an aborted return that may have deleted an earlier topic at Kafka, or nil.
func (t *topic) abortedRebuild() *meta.ReturnTopic {
	if t.earlier != nil {
		return t.earlier
	}
	if last := t.p.facts.Mirror.Last.Topic(t.Name); last != nil && t.p.facts.followsAbort() && last.ID == t.ID {
		return last
	}
	return nil
}

// deletedBelow returns the offset below which a primary has deleted a partition's records: Kafka
// before the failover, or this cluster since. What the standby left out by itself does not count.
func (t *topic) deletedBelow(n int) types.Offset {
	failover, start := t.Partitions[n].Failover, t.surveys[n].Start
	if failover == nil || t.plan.MayExpire { // with --allow-expiry, Kafka's retention decides
		return start
	}
	leftOut := failover.Coverage.Omitted+failover.Coverage.BelowStart > 0
	if !leftOut && !t.HadOwnRetention || t.startHasMoved(n) {
		return start
	}
	return failover.SourceStart
}
