package kafkareturn

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vault"
)

// savedTail is one node's copy of a tail that a return deleted at Kafka.
type savedTail struct {
	status.SavedTail
	// Replayed is set after a replay into the original topic.
	Replayed bool
	// Older marks an entry with records from before the tail, which need a review.
	Older bool
	// Partial is set if that replay has left out records whose keys may have been deleted.
	Partial bool
	// Displaced marks an entry with returned records that Kafka has lost, or dropped for a truncated tail.
	Displaced bool `json:",omitempty"`
	// Lost marks a saved tail that Kafka no longer had whole when the return began.
	Lost bool `json:",omitempty"`
	// Damaged marks an entry whose manifest cannot be read, so that only Entry is known.
	Damaged bool `json:",omitempty"`
	// KafkaID is the topic at Kafka that had the records, if that is known, and SavedAt when this copy was made.
	KafkaID types.TopicID `json:",omitzero"`
	SavedAt types.Millis  `json:",omitempty"`
	// Carried is the advice of the earlier return that the entry is from, and nil for the newest return's.
	Carried *meta.TailReplay `json:",omitempty"`
}

// tailsOf lists the vault entries with the tails that the newest return deleted. An aborted return before it may have saved
// them, or also have rebuilt their topic.
func tailsOf(rec *meta.MirrorRecord, entries []vault.Entry) (tails []savedTail) {
	for _, e := range entries {
		tails = append(tails, describeDamaged(rec.Return, e)...)
		tails = append(tails, describeDisplaced(rec, e)...)
		tails = append(tails, describeLost(rec.Return, e)...)
		found := describeDeleted(rec.Return, rec.Return.Topic(e.Topic), e)
		if len(found) == 0 {
			found = describeCarried(rec.Return, e)
		}
		tails = append(tails, found...)
	}
	return tails
}

// describeDamaged lists an unreadable entry of a returned topic. Its id is then TOPIC-PARTITION/ID.
func describeDamaged(ret *meta.Return, e vault.Entry) []savedTail {
	folder, id := path.Split(e.ID)
	topic := folder[:max(strings.LastIndexByte(folder, '-'), 0)]
	isCarried := slices.ContainsFunc(ret.Unreplayed, func(t meta.ReturnTopic) bool { return t.Name == topic })
	if e.Damaged == "" || ret.Topic(topic) == nil && !isCarried {
		return nil
	}
	return []savedTail{{SavedTail: status.SavedTail{Entry: id}, Damaged: true}}
}

// withoutDamaged returns the readable entries, and a problem if no node can read one of the others.
func withoutDamaged(all []savedTail) (readable []savedTail, problem string) {
	readable = slices.DeleteFunc(slices.Clone(all), func(t savedTail) bool { return t.Damaged })
	for _, t := range all {
		if t.Damaged && !slices.ContainsFunc(readable, func(other savedTail) bool { return other.Entry == t.Entry }) {
			problem = "entry " + t.Entry + " is damaged"
		}
	}
	return readable, problem
}

// describeDeleted lists an entry if it has records that were removed from Kafka for a topic's return. t may be nil.
func describeDeleted(ret *meta.Return, t *meta.ReturnTopic, e vault.Entry) []savedTail {
	isFromKafka := e.Cause == vault.CauseSourceTail || e.Cause == vault.CauseSourceOnly
	if !isFromKafka || t == nil || e.TopicID != t.ID || e.Partition < 0 || int(e.Partition) >= len(t.Partitions) {
		return nil
	}
	if e.Cause == vault.CauseSourceOnly && fate.IsPurgedByStreams(t) {
		return nil // Kafka Streams has processed and purged them here
	}
	if e.Truncated != nil {
		return describeTruncated(ret, t, e)
	}
	knowsOutages := e.AtKafka != nil && e.AtKafka.PromotedAt != 0 && t.PromotedAt != 0
	if knowsOutages && e.AtKafka.PromotedAt != t.PromotedAt {
		return nil // it is from another outage
	}
	p := t.Partitions[e.Partition]
	if !p.ObsoleteTail.IsZero() && (e.AtKafka == nil || e.AtKafka.TopicID == p.ObsoleteTail) {
		return nil
	}
	rebuiltEarlier := t.Recopy && (e.Cause == vault.CauseSourceOnly || e.AtKafka != nil && e.AtKafka.TopicID != t.KafkaID)
	isLost := e.AtKafka != nil && e.AtKafka.Lost
	if (planrecord.Deletes(t.Mode, p) && e.To <= p.End || rebuiltEarlier || isLost) && e.Records > 0 {
		return []savedTail{describeTail(ret, t, e)}
	}
	return nil
}

func describeTail(ret *meta.Return, t *meta.ReturnTopic, e vault.Entry) savedTail {
	tail := savedTail{Older: e.Cause == vault.CauseSourceOnly, SavedAt: e.At}
	if e.AtKafka != nil {
		tail.KafkaID, tail.Lost = e.AtKafka.TopicID, e.AtKafka.Lost
	}
	tail.SavedTail = status.SavedTail{Topic: e.Topic, Partition: e.Partition, From: e.From, To: e.To, Records: e.Records,
		Entry: e.ID, Divergence: divergenceOf(ret, t, e), ReturnEnd: t.KafkaEnd(int(e.Partition))}
	tail.Replayed = isReplayedInto(e, e.Topic)
	tail.Partial = tail.Replayed && !e.IsReplayed()
	return tail
}

func isReplayedInto(e vault.Entry, topic string) bool {
	return slices.ContainsFunc(e.Replays, func(r vault.Replay) bool { return r.Topic == topic && r.HasEnded() })
}

// divergenceOf returns where the records begin at Kafka that are newer than an entry's, or nil if that is unknown.
func divergenceOf(ret *meta.Return, t *meta.ReturnTopic, e vault.Entry) *meta.Divergence {
	d := meta.Divergence{Offset: tailStart(t.Partitions[e.Partition], e)}
	if t.Replay != nil && int(e.Partition) < len(t.Replay.Divergences) {
		d = t.Replay.Divergences[e.Partition]
	}
	isOlder := e.Cause == vault.CauseSourceOnly
	if t.Renumber && (isOlder || !d.Renumbered) {
		return nil
	}
	if isOlder { // its keys may have been deleted before the failover
		d.At, d.Stay = 0, nil
	}
	if d.Stay != nil {
		d.Stay = locateStay(ret, t, int(e.Partition), d)
	}
	d.TopicID = t.KafkaID
	return &d
}

// tailStart returns where an entry's tail began. A plan knows that only for the tail that it has found at Kafka. If one
// was removed before, an aborted return may have written newer records from there on.
func tailStart(plan meta.ReturnPartition, e vault.Entry) types.Offset {
	isOfPlan := plan.Tail < plan.End && e.To == plan.End
	hasExpired := e.AtKafka != nil && e.AtKafka.Lost
	switch {
	case e.Truncated != nil:
		return min(plan.Tail, e.Truncated.Point)
	case e.Cause != vault.CauseSourceTail, isOfPlan, hasExpired:
		return plan.Tail
	}
	return min(plan.Tail, e.From)
}

// divergencesOfTopic returns the divergence of each partition to which a tail's keys can belong.
func divergencesOfTopic(ret *meta.Return, tail savedTail) (all []meta.Divergence) {
	t := topicOf(ret, tail)
	for n := 0; t != nil && n < len(t.Partitions); n++ {
		d := *cmp.Or(divergenceOf(ret, t, vault.Entry{Partition: int32(n)}), &meta.Divergence{TopicID: t.KafkaID})
		d.Renumbered, d.Stay = true, nil
		all = append(all, d)
	}
	return all
}

// topicOf returns the plan that has removed or skipped a tail, or nil.
func topicOf(ret *meta.Return, tail savedTail) *meta.ReturnTopic {
	at := slices.IndexFunc(ret.Unreplayed, func(earlier meta.ReturnTopic) bool { return earlier.Name == tail.Topic })
	if tail.Carried != nil && at >= 0 {
		return &ret.Unreplayed[at]
	}
	return ret.Topic(tail.Topic)
}

// locateKeys adds to tails where newer records with their keys can be.
func locateKeys(ret *meta.Return, tails []savedTail) {
	for i, tail := range tails {
		t := topicOf(ret, tail)
		if t == nil {
			continue
		}
		tails[i].KeyPartitions = t.FailedOver
		if t.FailedOver > 0 && int(t.FailedOver) != len(t.Partitions) {
			tails[i].Siblings = divergencesOfTopic(ret, tail)
		}
	}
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

// mayHaveRemovedTails reports whether a mirror's return, or a truncation before it, can have left records in the vault.
func mayHaveRemovedTails(rec *meta.MirrorRecord) bool {
	if rec.Return == nil {
		return false
	}
	return len(rec.Truncated)+len(rec.Return.Unreplayed) > 0 || slices.ContainsFunc(rec.Return.Topics, func(t meta.ReturnTopic) bool {
		return t.Recopy || slices.ContainsFunc(t.Partitions, func(p meta.ReturnPartition) bool {
			return planrecord.Deletes(t.Mode, p)
		})
	})
}

// addUnrecovered adds the deleted tails, and the returned records that Kafka has lost, which no node has replayed or purged.
func (svc *Service) addUnrecovered(st *status.ReturnStatus, h holdings) error {
	rec, err := svc.mirror(st.Mirror)
	if err != nil || rec.Return == nil {
		return err
	}
	tails, err := h.tails(rec), h.err
	st.Displaced = unreplayed(slices.DeleteFunc(slices.Clone(tails), func(t savedTail) bool { return !t.Displaced }))
	isTail := func(t savedTail) bool { return !t.Displaced && !t.Damaged }
	if !mayHaveRemovedTails(rec) && !slices.ContainsFunc(tails, isTail) {
		return nil
	}
	if err != nil {
		st.Unsearched = phrase.Brief(err.Error())
	}
	readable, damage := withoutDamaged(tails)
	st.Unsearched = cmp.Or(st.Unsearched, unsearchedBrokers(svc.env.Node.Image(), rec.Return), damage)
	locateKeys(rec.Return, readable)
	byAge := map[bool][]savedTail{}
	advice := map[string]meta.TailReplay{} // by entry
	for _, t := range readable {
		advice[t.Entry] = adviceFor(rec.Return, t)
		if advice[t.Entry].Repartitioned {
			t.Repartitioned = divergencesOfTopic(rec.Return, t)
		}
		if !t.Displaced {
			byAge[t.Older] = append(byAge[t.Older], t)
		}
	}
	sortByAdvice(st, advice, unreplayed(byAge[false]), unreplayed(byAge[true]))
	for _, t := range byAge[false] {
		listed := slices.ContainsFunc(st.Replayed, func(other status.SavedTail) bool { return other.Entry == t.Entry })
		if t.Partial && !listed {
			t.RewrittenProducers, t.OwnTransactions = advice[t.Entry].Rewritten, advice[t.Entry].Own
			st.Replayed = append(st.Replayed, t.SavedTail)
		}
	}
	return nil
}

func downBrokers(image *meta.Image) (down []string) {
	for n := range image.Nodes() {
		if _, running := image.Broker(n.ID); !running {
			down = append(down, fmt.Sprintf("broker %d is down", n.ID))
		}
	}
	return down
}

// unsearchedBrokers names the brokers that are down, if they can be the majority of replicas that has saved a tail.
func unsearchedBrokers(image *meta.Image, ret *meta.Return) string {
	down := downBrokers(image)
	for _, t := range ret.Topics {
		local, known := image.TopicByName(t.Name)
		if !known { // it is about to be mirrored again
			continue
		}
		for p := range image.PartitionsOf(local.ID) {
			if p.Record != nil && len(down) > len(p.Record.Replicas)/2 {
				return phrase.Names(down)
			}
		}
	}
	return ""
}

func adviceFor(ret *meta.Return, t savedTail) meta.TailReplay {
	if t.Carried != nil {
		return *t.Carried
	}
	if topic := ret.Topic(t.Topic); topic != nil && topic.Replay != nil {
		return *topic.Replay
	}
	return meta.TailReplay{}
}

// sortByAdvice lists each entry by the reason for which it waits.
func sortByAdvice(st *status.ReturnStatus, byEntry map[string]meta.TailReplay, tails, older []status.SavedTail) {
	for _, t := range tails {
		advice := byEntry[t.Entry]
		t.RewrittenProducers, t.OwnTransactions = advice.Rewritten, advice.Own
		st.Unadvised = st.Unadvised || advice.Scope == ""
		switch fate.WhyTailWaits(advice) {
		case returnapi.WaitsOutput:
			st.Rewritten = append(st.Rewritten, t)
		case returnapi.WaitsReview:
			st.Withheld = append(st.Withheld, t)
		default:
			st.Unrecovered = append(st.Unrecovered, t)
		}
	}
	st.ToReview = older
}

// unreplayed returns one entry for each range that no node has replayed, without those inside another. Offsets are
// comparable only within one of Kafka's topics, and an earlier topic of the same name comes first.
func unreplayed(all []savedTail) (left []status.SavedTail) {
	firstSaved := map[types.TopicID]types.Millis{}
	for _, t := range all {
		if at, seen := firstSaved[t.KafkaID]; !seen || t.SavedAt < at {
			firstSaved[t.KafkaID] = t.SavedAt
		}
	}
	replayed := map[bool]int{true: 1}
	slices.SortFunc(all, func(a, b savedTail) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition),
			cmp.Compare(firstSaved[a.KafkaID], firstSaved[b.KafkaID]),
			cmp.Compare(a.From, b.From), cmp.Compare(b.To, a.To), replayed[b.Replayed]-replayed[a.Replayed])
	})
	var last savedTail
	listed := map[string]bool{}
	for _, t := range all {
		if t.Truncated || t.Carried != nil { // Kafka may have had other records at the same offsets afterwards
			if !listed[t.Entry] && !t.Replayed {
				left = append(left, t.SavedTail)
			}
			listed[t.Entry] = true
			continue
		}
		if t.Topic == last.Topic && t.Partition == last.Partition && t.KafkaID == last.KafkaID && t.To <= last.To {
			continue
		}
		if last = t; !t.Replayed {
			left = append(left, t.SavedTail)
		}
	}
	return left
}
