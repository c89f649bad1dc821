package fate

import (
	"cmp"
	"math"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// divergence returns where the records begin at Kafka that are newer than an entry's, or nil if that is unknown.
func (e *Entry) divergence(ret *meta.Return, t *meta.ReturnTopic) *meta.Divergence {
	d := meta.Divergence{Offset: e.tailStart(t.Partitions[e.Partition])}
	if t.Replay != nil && int(e.Partition) < len(t.Replay.Divergences) {
		d = t.Replay.Divergences[e.Partition]
	}
	if t.Renumber && (e.Cause == Older || !d.Renumbered && t.Mode != meta.ModeAppend) {
		return nil
	}
	if e.Cause == Older { // its keys may have been deleted before the failover
		d.At, d.Stay = 0, nil
		d.Offset = min(d.Offset, appendedAbove(ret, t, int(e.Partition)))
	}
	if d.Stay != nil {
		d.Stay = locateStay(ret, t, int(e.Partition), d)
	}
	d.TopicID = t.KafkaID
	return &d
}

// appendedAbove returns where the tail begins that an aborted append has kept in a partition, or the highest offset.
func appendedAbove(ret *meta.Return, t *meta.ReturnTopic, partition int) types.Offset {
	for _, earlier := range ret.Earlier {
		isAppend := earlier.ID == t.ID && earlier.Promotions == t.Promotions && earlier.Mode == meta.ModeAppend
		if isAppend && partition < len(earlier.Partitions) && len(earlier.Partitions[partition].Map) > 0 {
			return earlier.Partitions[partition].Map[0].Above
		}
	}
	return math.MaxInt64
}

// tailStart returns where an entry's tail began. A plan knows that only for the tail that it has found at Kafka. If one
// was removed before, an aborted return may have written newer records from there on.
func (e *Entry) tailStart(plan meta.ReturnPartition) types.Offset {
	isOfPlan := plan.Tail < plan.End && e.To == plan.End
	switch {
	case e.Truncated != nil:
		return min(plan.Tail, e.Truncated.Point)
	case e.Cause != Tail, isOfPlan, e.IsLost && plan.Tail < e.To:
		return plan.Tail
	}
	return min(plan.Tail, e.From)
}

// locateStay completes a plan's StayRecords. It returns nil before the cutover.
func locateStay(ret *meta.Return, t *meta.ReturnTopic, partition int, d meta.Divergence) *meta.StayRecords {
	if !ret.Committed() {
		return nil
	}
	p := t.Partitions[partition]
	stay := &meta.StayRecords{
		From: d.Stay.From, To: p.Verified - p.Map.Shift(), KafkaEnd: t.KafkaEnd(partition),
		CopiedAt: ret.StartedAt, FencedAt: ret.FencedAt,
	}
	if !t.Recreates() { // an aborted return may have copied some
		stay.CopiedAt = d.At
	}
	return stay
}

// restoredEnd returns where the restored records of a partition end at the source, or nil if that is unknown.
func restoredEnd(t *meta.ReplacedTopic, n int, savedAt types.Millis, successor bool) *meta.Divergence {
	d := &meta.Divergence{TopicID: t.KafkaID, At: savedAt, Renumbered: t.Renumber || successor}
	switch {
	case n >= len(t.Ends):
	case !t.Renumber:
		d.Offset = t.Ends[n]
	case n < len(t.Replay.Divergences):
		d.Offset = t.Replay.Divergences[n].Offset
	default:
		return nil
	}
	return d
}

// Advice is what a replay needs to know beyond an entry's record. The fields are those of status.SavedTail.
type Advice struct {
	meta.TailReplay
	KeyPartitions           int32
	Siblings, Repartitioned []meta.Divergence
}

// replayOf returns the scope of a tail's replay, and the reason for it that the newest return has stored. ret may be nil.
func replayOf(ret *meta.Return, r *meta.LedgerRecord) (replay meta.TailReplay, waits string) {
	isOfEarlier := r.Carried || r.Kind == meta.LedgerKept && (ret == nil || r.Return != ret.ID)
	t := ret.Topic(r.Topic)
	isUnadvised := t == nil || t.Replay == nil || r.Kind == meta.LedgerKept && !t.Renumber
	if !isUnadvised && !isOfEarlier {
		return *t.Replay, ret.WhyWaits(r.Topic)
	}
	replay = r.Replay
	if r.Kind == meta.LedgerKept && (replay.Scope == "" || !r.Carried) { // release 0.10.0 stored no advice for an append
		replay.Scope = meta.ReplayReview
	}
	return replay, ""
}

// adviceOf takes the advice from the plan that has left a record's entry to a replay.
func adviceOf(ret *meta.Return, r *meta.LedgerRecord) (a Advice) {
	if r.Kind == meta.LedgerDisplaced {
		return a
	}
	a.TailReplay, _ = replayOf(ret, r)
	t := ret.Topic(r.Topic)
	if at := slices.IndexFunc(ret.Unreplayed, func(t meta.ReturnTopic) bool { return t.Name == r.Topic }); r.Carried && at >= 0 {
		t = &ret.Unreplayed[at]
	}
	if t == nil {
		return a
	}
	a.KeyPartitions = t.FailedOver
	if t.FailedOver > 0 && int(t.FailedOver) != len(t.Partitions) {
		a.Siblings = divergences(ret, t)
	}
	if a.TailReplay.Repartitioned {
		a.Repartitioned = divergences(ret, t)
	}
	if r.Older { // the plan has examined only the tail's producers
		a.Rewritten, a.Own = nil, nil
	}
	return a
}

// divergences returns the divergence of each partition to which a tail's keys can belong.
func divergences(ret *meta.Return, t *meta.ReturnTopic) (all []meta.Divergence) {
	for n := range t.Partitions {
		e := Entry{TopicPartition: types.TopicPartition{Partition: int32(n)}}
		d := *cmp.Or(e.divergence(ret, t), &meta.Divergence{TopicID: t.KafkaID})
		d.Renumbered, d.Stay = true, nil
		all = append(all, d)
	}
	return all
}

// restoreAdviceOf is adviceOf for an entry of a restore.
func restoreAdviceOf(t *meta.ReplacedTopic, r *meta.LedgerRecord) Advice {
	a := Advice{TailReplay: t.Replay, KeyPartitions: int32(len(t.Ends))}
	if slices.Contains(t.Repartitioned, r.TopicID) {
		for n := range t.Ends {
			a.Repartitioned = append(a.Repartitioned, *cmp.Or(restoredEnd(t, n, r.SavedAt, true), &meta.Divergence{}))
		}
	}
	return a
}
