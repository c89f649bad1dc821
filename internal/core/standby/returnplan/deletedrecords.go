package returnplan

import (
	"slices"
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
	noteRaisesStart = note.Outcome.Of(returnapi.Deletes + "records").
			Says("It DELETES at Kafka the records that were deleted here in")
	notePredecessorSaved = Detail("tail-deleted", "Kafka's records go to the vault and are not replayed, "+
		"because they come before a deletion here in")
	noteTailPrecedes = Warning("tail-deleted", "Unmirrored records precede a DeleteRecords request that was served here. "+
		"They are kept, so check whether they should have been deleted too, in")
)

// firstSince returns the offset of a partition's first record at Kafka that is not older than a time, up to an end.
func (p *Planning) firstSince(tp types.TopicPartition, since types.Millis, end types.Offset) types.Offset {
	if first := Ask(p.Draft, p.Facts.Known.Times, TimeQuestion{TopicPartition: tp, Since: since}); first != nil {
		return min(*first, end)
	}
	return end
}

// firstWithin returns the offset of a partition's first record at Kafka that a retention.ms keeps, up to an end.
func (p *Planning) firstWithin(tp types.TopicPartition, retention types.Millis, end types.Offset) types.Offset {
	if retention < 0 {
		return 0
	}
	return p.firstSince(tp, max(0, p.Facts.Now-retention), end)
}

// hasLateTail reports whether Kafka may have accepted a partition's tail after the failover, from producers that did
// not move.
func (t *TopicDraft) hasLateTail(n int) bool {
	var failedOver types.Millis
	if failover := t.Partitions[n].Failover; failover != nil {
		failedOver = failover.At
	}
	s := t.Surveys[n]
	return HasTail(s) && t.Whole.firstSince(t.Partition(n), failedOver, s.KafkaEnd) < s.KafkaEnd
}

// placeDeletedRecords adds to a placed topic what becomes of the deleted records that Kafka still has.
func (t *TopicDraft) placeDeletedRecords() {
	t.Plan.Unpurged = txnhistory.IsRepartition(t.Name) && !t.hasDeletions()
	if aborted := t.abortedRebuild(); aborted != nil {
		for n := range min(len(t.Plan.Partitions), len(aborted.Partitions)) {
			if id := aborted.Partitions[n].ObsoleteTail; id != t.Plan.KafkaID {
				t.Plan.Partitions[n].ObsoleteTail = id
			}
		}
	}
	if t.IsRecreated {
		t.placeRecreated()
		return
	}
	for n, local := range t.Partitions {
		below := min(local.DeletedBelow, t.Surveys[n].Start)
		if t.wasEmptiedByRetention(n) {
			below = t.Surveys[n].Start
		}
		if (local.DeletedBelow > 0 || local.WasEmptied || below > 0) && t.Target.Failure == nil && (local.WasMirrored || t.Earlier != nil) {
			t.repeatDeletion(n, below)
		}
	}
}

// wasEmptiedByRetention reports whether a retention that was lowered here has deleted records of a partition, and has been
// raised again. Kafka never gets that setting, so it has to delete them as if a client had asked for it.
func (t *TopicDraft) wasEmptiedByRetention(n int) bool {
	isPurged := txnhistory.IsRepartition(t.Name) // by Streams, at Kafka too
	return t.WasShortened && !isPurged && !t.HadOwnRetention && t.Surveys[n].Start > t.Partitions[n].StartAtFailover
}

// hasDeletions reports whether a client has deleted the topic, or records of it, since the failover.
func (t *TopicDraft) hasDeletions() bool {
	for _, local := range t.Partitions {
		if local.DeletedBelow > 0 {
			return true
		}
	}
	return t.IsRecreated
}

// repeatDeletion plans a partition's DeleteRecords request at Kafka. It deletes no unmirrored record.
func (t *TopicDraft) repeatDeletion(n int, below types.Offset) {
	s, plan, placed := t.Surveys[n], t.Plan, &t.Plan.Partitions[n]
	safe, complete := s.DeletedAtKafka(below)
	isAtKafka := complete > s.KafkaStart && !planrecord.Empties(plan.Mode, *placed) // unless the mode deletes them anyway
	// Kafka Streams purges the records that it has read, and it has never read a tail.
	isPurge := txnhistory.IsRepartition(t.Name)
	passesTail := !isPurge && (safe < complete || s.TailRecords > 0 && below >= s.Shared() ||
		slices.ContainsFunc(t.Partitions[n].Tails, func(tail Tail) bool { return below >= tail.Point }))
	canRaise := strings.Contains(t.Target.Configs.Final(writeback.CleanupPolicy), "delete") && !s.Renumbered
	if isAtKafka && (!canRaise || safe < complete) {
		t.NeedsRebuild = "records were deleted here, which Kafka cannot do in this topic"
	}
	carries := t.Whole.carries(meta.CarryChanges)
	if !carries && !isPurge {
		switch {
		case isAtKafka || passesTail:
			t.Whole.leave("the deletion of records of %s", t.Name)
		case complete > s.KafkaStart: // Kafka loses them anyway, but only a carried deletion needs no review
			t.Whole.toCarry = append(t.Whole.toCarry, meta.CarryChanges)
		}
		return
	}
	t.tailPrecedesDeletion = t.tailPrecedesDeletion || passesTail
	switch {
	case !carries: // Streams repeats its purge at Kafka
	case isAtKafka && (!canRaise || safe < complete):
		t.keptDeleted += int64(complete - s.KafkaStart)
	case isAtKafka:
		placed.Start = complete
		// A mirror could not continue from the failover point. After a guest's copy, it continues from the log end.
		plan.Recopy = plan.Recopy || complete > s.Mirrored && !t.Whole.Draft.way().KeepsBatches
		t.Whole.Draft.Require(t.Name, acl.Delete)
		t.Add(noteRaisesStart)
	}
	coversAllOlder := safe >= min(s.Map.Position(s.Start), s.Tail)
	if planrecord.Empties(plan.Mode, *placed) && coversAllOlder && !HasTail(s) && placed.ObsoleteTail.IsZero() {
		placed.ObsoleteTail = plan.KafkaID
	}
}

// deleteCopied is repeatDeletion for a topic that is being copied. Kafka has all the deleted records, because a request
// waits for the copy.
func (t *TopicDraft) deleteCopied() {
	if t.Target.Failure != nil {
		return
	}
	canRaise := strings.Contains(t.Target.Configs.Final(writeback.CleanupPolicy), "delete")
	if txnhistory.IsRepartition(t.Name) || t.Plan.Renumber {
		if !canRaise {
			t.dropDeletions()
		}
		return
	}
	for n, local := range t.Partitions {
		if t.wasEmptiedByRetention(n) {
			local.DeletedBelow = max(local.DeletedBelow, t.Surveys[n].Start)
		}
		placed := &t.Plan.Partitions[n]
		start, kept := placed.Map.Position(local.DeletedBelow), types.Offset(0)
		if t.Copying.Mode == meta.ModeAppend && placed.Tail < placed.End { // no deletion drops a tail
			start, kept = min(start, placed.Tail), max(0, start-placed.End)
		}
		if !canRaise { // Kafka would reject the deletion of an earlier plan too
			start, placed.Start = max(start, placed.Start), 0
		}
		present := max(placed.Start, placed.Trim, t.Surveys[n].KafkaStart)
		if !canRaise {
			start, kept = present, kept+max(0, start-present)
		}
		switch {
		case start <= present && kept == 0:
		case !t.Whole.carries(meta.CarryChanges):
			t.Whole.leave("the deletion of records of %s", t.Name)
		case start > present:
			placed.Start = start
			t.Whole.Draft.Require(t.Name, acl.Delete)
			fallthrough
		default:
			t.keptDeleted += int64(kept)
		}
		// A mirror could not continue from the failover point.
		passesFailover := local.DeletedBelow > 0 && (local.Failover == nil || local.DeletedBelow > local.Failover.LogEnd)
		t.Plan.Recopy = t.Plan.Recopy || passesFailover && !t.Whole.Draft.way().KeepsBatches
	}
}

// dropDeletions leaves the records at Kafka that an earlier plan was to delete.
func (t *TopicDraft) dropDeletions() {
	for n := range t.Plan.Partitions {
		placed := &t.Plan.Partitions[n]
		t.keptDeleted += int64(max(0, placed.Start-max(placed.Trim, t.Surveys[n].KafkaStart)))
		placed.Start = 0
	}
}

// placeRecreated makes sure that no record of the topic's predecessor comes back unless the operator accepts it.
func (t *TopicDraft) placeRecreated() {
	t.Add(noteRecreated)
	t.NeedsRebuild = "it was deleted and recreated here"
	rebuilds := t.Plan.Mode == meta.ModeRebuild
	var offsets types.Offset
	for n, s := range t.Surveys {
		offsets += s.KafkaEnd - s.KafkaStart
		if rebuilds {
			t.Plan.Partitions[n].ObsoleteTail = t.Plan.KafkaID
		}
	}
	if t.At.Partitions > len(t.Surveys) {
		at := t.Whole.state().Topics[t.Name]
		for n := len(t.Surveys); n < len(at.Ends); n++ {
			offsets += at.Ends[n] - at.Starts[n]
			if rebuilds {
				t.Plan.Dropped = append(t.Plan.Dropped, at.Ends[n])
			}
		}
	}
	switch {
	case offsets == 0:
	case rebuilds:
		t.Add(notePredecessorSaved)
	default:
		t.keptDeleted += int64(offsets)
	}
}

// abortedRebuild returns the plan of an aborted return that may have deleted an earlier topic at Kafka, or nil.
func (t *TopicDraft) abortedRebuild() *meta.ReturnTopic {
	if t.Earlier != nil {
		return t.Earlier
	}
	if last := t.Whole.Facts.Mirror.Last.Topic(t.Name); last != nil && t.Whole.Facts.followsAbort() && last.ID == t.ID {
		return last
	}
	return nil
}

// deletedBelow returns the offset below which a primary has deleted a partition's records: Kafka
// before the failover, or this cluster since. What the standby left out by itself does not count.
func (t *TopicDraft) deletedBelow(n int) types.Offset {
	local, start := t.Partitions[n], t.Surveys[n].Start
	if local.Failover == nil || t.Plan.MayExpire { // with --allow-expiry, Kafka's retention decides
		return start
	}
	leftOut := local.Failover.Coverage.Omitted+local.Failover.Coverage.BelowStart > 0
	hasMoved := start > local.StartAtFailover && !t.Whole.Facts.Early
	if !t.HadOwnRetention && (!leftOut || hasMoved) {
		return start
	}
	return max(local.Failover.SourceStart, min(local.DeletedBelow, start))
}
