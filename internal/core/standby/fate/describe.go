package fate

import (
	"cmp"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
)

// Describe returns the ledger record that the mirrors' newest operations give an entry, or nil if they owe applications
// nothing of it. The record has no holders.
func Describe(image *meta.Image, e *Entry) (r *meta.LedgerRecord) {
	for mirror := range image.Mirrors() {
		rec := mirror.Record
		if found := cmp.Or(e.ofRestore(rec), e.ofReturn(rec), r, e.ofDeletedTopic(rec)); found != r {
			r, found.Mirror = found, rec.Name
		}
	}
	r = cmp.Or(r, e.ofLostLog(image), e.ofStay(image))
	if r != nil && e.HasOnlyHidden { // no application misses those
		r.State = meta.LedgerDelivered
	}
	return r
}

// record describes all of an entry.
func (e *Entry) record(kind string, isReplayed bool) *meta.LedgerRecord {
	r := &meta.LedgerRecord{
		Kind: kind, State: meta.LedgerOwed, Topic: e.Topic, Partition: e.Partition, From: e.From, To: e.To, Records: e.Records,
		Overwritten: e.IsOverwritten,
	}
	if isReplayed {
		r.State = meta.LedgerDelivered
	}
	return r
}

// replayedRecord is record for the kinds that stay open if their replay has left out records.
func (e *Entry) replayedRecord(kind string, hasEnded bool) *meta.LedgerRecord {
	r := e.record(kind, hasEnded)
	if hasEnded && !e.IsReplayed {
		r.State = meta.LedgerPartial
	}
	return r
}

// ofReturn describes an entry that a mirror's newest return accounts for.
func (e *Entry) ofReturn(rec *meta.MirrorRecord) *meta.LedgerRecord {
	ret := rec.Return
	if ret == nil {
		return nil
	}
	r := e.displaced(rec)
	if r == nil || !e.IsLost { // otherwise the replay of r includes what is lost
		r = cmp.Or(e.tail(ret, ret.Topic(e.Topic)), e.carried(ret), r)
	}
	if r == nil {
		return nil
	}
	isRemoved := r.Kind == meta.LedgerTail && ret.Phase == meta.ReturnAborted && (ret.Prepared || r.Truncated)
	r.Return = ret.ID
	r.Pending = ret.Phase != meta.ReturnDone && r.Kind != meta.LedgerDisplaced && !r.Carried && !isRemoved
	return r
}

// kindAfter returns meta.LedgerTail if Kafka no longer has an entry's records after a topic's return, meta.LedgerKept if
// groups move past them, and otherwise "". An aborted return before it may have saved them, or also have rebuilt their
// topic. t may be nil.
func (e *Entry) kindAfter(t *meta.ReturnTopic) string {
	if !e.isFromKafka() || t == nil || e.TopicID != t.ID || e.Partition < 0 || int(e.Partition) >= len(t.Partitions) {
		return ""
	}
	p := t.Partitions[e.Partition]
	switch {
	case e.Cause == Older && IsPurgedByStreams(t): // Kafka Streams has processed and purged them here
	case e.Truncated != nil:
		if slices.Contains(p.Truncated, e.ID) && (e.Truncated.HasRecords || t.Replay != nil) {
			return meta.LedgerTail
		}
	case e.PromotedAt != 0 && t.PromotedAt != 0 && e.PromotedAt != t.PromotedAt: // it is from another outage
	case !p.ObsoleteTail.IsZero() && (!e.HasPlaceAtKafka || e.KafkaID == p.ObsoleteTail), e.Records == 0:
	case e.isKeptBy(t, p):
		return meta.LedgerKept
	case planrecord.Deletes(t.Mode, p) && e.To <= p.End, e.IsLost,
		t.Recopy && (e.Cause == Older || e.HasPlaceAtKafka && e.KafkaID != t.KafkaID), // it was rebuilt earlier
		p.Assignment != nil && e.Cause == Tail:                                        // a guest leaves no tail, even after an abort
		return meta.LedgerTail
	}
	return ""
}

// isKeptBy reports whether an append writes after an entry's records.
func (e *Entry) isKeptBy(t *meta.ReturnTopic, p meta.ReturnPartition) bool {
	if t.Mode != meta.ModeAppend || len(p.Map) == 0 || e.Cause != Tail || e.HasPlaceAtKafka && e.KafkaID != t.KafkaID {
		return false
	}
	isOfPredecessor := t.Replay == nil && t.Renumber && t.Promotions == 0 // a client has deleted that topic here
	return !isOfPredecessor && max(min(p.Tail, p.Map[0].Above), p.ExpiredBelow) < e.To && e.To <= p.End
}

// tail describes an entry whose records groups do not get from Kafka's log after a topic's return. t may be nil.
func (e *Entry) tail(ret *meta.Return, t *meta.ReturnTopic) *meta.LedgerRecord {
	kind := e.kindAfter(t)
	if kind == "" {
		return nil
	}
	r := e.replayedRecord(kind, e.HasEndedReplay)
	r.TopicID, r.SavedAt = e.KafkaID, e.At
	r.Older, r.Truncated = e.Cause == Older, e.Truncated != nil
	r.Divergence, r.ReturnEnd = e.divergence(ret, t), t.KafkaEnd(int(e.Partition))
	if t.Replay != nil { // the return's plan has the rest once for all partitions
		r.Replay = *t.Replay
		r.Replay.Divergences, r.Replay.Rewritten, r.Replay.Own = nil, nil, nil
	}
	return r
}

// carried describes a tail that an earlier return has left, and that the newest one has taken over.
func (e *Entry) carried(ret *meta.Return) *meta.LedgerRecord {
	at := slices.IndexFunc(ret.Unreplayed, func(t meta.ReturnTopic) bool { return e.kindAfter(&t) != "" })
	if at < 0 || e.At >= ret.StartedAt {
		return nil
	}
	t := &ret.Unreplayed[at]
	r := e.tail(ret, t)
	r.Carried = true
	if t.Replay != nil {
		r.Replay.Rewritten, r.Replay.Own = t.Replay.Rewritten, t.Replay.Own
	}
	if r.Divergence != nil {
		r.Divergence.Stay = nil // it would need the times of that return
	}
	return r
}

// displaced describes records that the newest return has written, and that Kafka has lost. Those of an earlier return are
// left out, because they may have become a tail that is replayed from another entry.
func (e *Entry) displaced(rec *meta.MirrorRecord) *meta.LedgerRecord {
	t := rec.Return.Topic(e.Topic)
	if t == nil || e.At < rec.Return.StartedAt {
		return nil
	}
	r := e.record(meta.LedgerDisplaced, e.HasEndedReplay) // a partial replay has written all that a repeat would
	if e.IsLost && e.Cause != Divergence && e.Cause != Tail && e.Records > 0 {
		r.From, r.To = e.KafkaFrom, e.KafkaTo
		return r
	}
	// If a broker with a truncated tail wins an election, the mirror truncates back to where the return began.
	followsElection := e.Cause == Divergence && (e.FollowsSource || e.IsLost) && len(rec.Truncated) > 0 && !t.Recreates()
	if followsElection && int(e.Partition) < len(t.Partitions) && e.From <= t.Partitions[e.Partition].Tail {
		return r
	}
	return nil
}

// IsKept reports whether Kafka has an entry's records, and an append moves groups past them. Mirroring them again then
// proves nothing.
func IsKept(image *meta.Image, e *Entry) bool {
	r := cmp.Or(Describe(image, e), recordOf(image, e.ID))
	return r != nil && r.Kind == meta.LedgerKept
}

// replacedFor returns the topic whose replacement by a restore has made an entry, or nil. restore may be nil.
func replacedFor(restore *meta.Return, topic, entry string) *meta.ReplacedTopic {
	if restore == nil {
		return nil
	}
	topics := restore.ToSource.Replaced // they are sorted like the restore's Topics
	i, found := slices.BinarySearchFunc(topics, topic, func(t meta.ReplacedTopic, name string) int { return cmp.Compare(t.Name, name) })
	if !found || !planrecord.Has(topics[i].Entries, entry) {
		return nil
	}
	return &topics[i]
}

// ofRestore describes the part of an entry that was committed after the restored time. Below the restored end, an entry can
// also have records that had expired or had been compacted away here, which a replay must not bring back.
func (e *Entry) ofRestore(rec *meta.MirrorRecord) *meta.LedgerRecord {
	t := replacedFor(rec.SourceRestore, e.Topic, e.ID)
	if t == nil {
		return nil
	}
	r := e.record(meta.LedgerRemoved, e.HasEndedReplay)
	if e.IsUndecided && !e.IsReplayed {
		r.State = meta.LedgerPartial
	}
	r.TopicID, r.SavedAt, r.Start, r.Successor = e.TopicID, e.At, e.From, e.TopicID != t.OfID
	r.Replay = meta.TailReplay{Scope: t.Replay.Scope, Older: t.Replay.Older}
	r.Divergence = restoredEnd(t, int(e.Partition), e.At, r.Successor)
	isAllNewer := r.Successor && e.Cause == Tail // it begins after the last copy of an older record
	switch {
	case isAllNewer || int(e.Partition) >= len(t.Ends):
	case e.To > t.Ends[e.Partition]:
		r.From = max(e.From, t.Ends[e.Partition])
	default:
		r.Older, r.Divergence = true, nil // the restored records can be newer
	}
	return r
}

// ofDeletedTopic describes the tail of a topic that a client has deleted here, if it is from that topic's last failover.
func (e *Entry) ofDeletedTopic(rec *meta.MirrorRecord) *meta.LedgerRecord {
	hasTail := func(t meta.DeletedTopic) bool {
		switch {
		case t.Name != e.Topic:
			return false
		case len(t.Failovers) == 0: // an aborted return has created it, and the entry of the whole topic has no time
			return e.KafkaID == t.KafkaID && e.PromotedAt != 0
		case e.Truncated != nil:
			return e.Truncated.FailedOverAt == t.Failover(e.Partition).At
		}
		return e.HasPlaceAtKafka && e.KafkaID == t.KafkaID && e.PromotedAt == t.Failovers[0].At
	}
	if rec.Stay == nil || e.Cause != Tail || e.Records == 0 || e.IsReplayed || !slices.ContainsFunc(rec.Stay.Topics, hasTail) {
		return nil
	}
	r := e.record(meta.LedgerDeleted, false)
	r.SavedAt = e.At
	return r
}

// ofStay describes a tail of a partition's last failover, while this cluster is its primary.
func (e *Entry) ofStay(image *meta.Image) *meta.LedgerRecord {
	p, _ := image.Partition(e.TopicID, e.Partition)
	first, _ := image.Partition(e.TopicID, 0)
	failover := p.LastPromotion()
	switch {
	case image.FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest, failover == nil, first.LastPromotion() == nil:
		return nil
	case e.Cause != Tail, !e.HasPlaceAtKafka, e.IsReplayed, e.DataRecords == 0:
		return nil
	case e.Truncated != nil && e.Truncated.FailedOverAt != failover.At:
		return nil
	case e.Truncated == nil && e.PromotedAt != first.LastPromotion().At:
		return nil
	}
	r := e.replayedRecord(meta.LedgerSaved, e.HasEndedReplay)
	r.Mirror, r.TopicID, r.SavedAt, r.Records = failover.Mirror, e.KafkaID, e.At, e.DataRecords
	return r
}

// ofLostLog describes mirrored records that Kafka has lost, or that a consistent failover has removed here.
func (e *Entry) ofLostLog(image *meta.Image) *meta.LedgerRecord {
	p, _ := image.Partition(e.TopicID, e.Partition)
	r := e.record(meta.LedgerLost, false)
	r.TopicID, r.SavedAt = e.TopicID, e.At
	switch {
	case p == nil || e.IsReplayed:
		return nil
	case e.Cause == Divergence && (e.IsLost || e.FollowsLoss) && p.Mirror != nil:
		r.Mirror = p.Mirror.Name
	case e.Cause == Consistent && e.DataRecords > 0 && len(p.Promotions) > 0:
		r.Mirror, r.Truncated, r.Records = p.Promotions[len(p.Promotions)-1].Mirror, true, e.DataRecords
	default:
		return nil
	}
	return r
}
