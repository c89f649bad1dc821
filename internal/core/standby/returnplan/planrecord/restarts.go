package planrecord

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/core/types"
)

// SilentMs is the time without a fetch after which a connection may be a leftover.
const SilentMs = types.Millis(30_000)

// IsPaused reports a consumer that has stopped fetching and may resume where it was. A group
// member gets new positions when it rejoins, and Streams' restore consumer with each task.
func IsPaused(c clientinfo.Client, now types.Millis) bool {
	return c.FetchedAt > 0 && now-c.FetchedAt >= SilentMs && !c.Member && !clientinfo.IsRestoreConsumer(c.ClientID)
}

// writingMs is about as long as a cutover's fence lasts.
const writingMs = types.Millis(5000)

// IsWriting reports a producer that writes often enough for a handover to prepare it by its responses.
func IsWriting(c clientinfo.Client, now types.Millis) bool {
	return c.ProducedAt > 0 && now-c.ProducedAt < writingMs
}

// Why a client needs a restart.
const (
	RestartTransactional = "TRANSACTIONAL"
	RestartSequenceGap   = "SEQUENCE_GAP"
	RestartNewTopicID    = "NEW_TOPIC_ID"
	RestartLowerOffsets  = "LOWER_OFFSETS"
	RestartNotFetching   = "NOT_FETCHING"
	RestartLeaderEpoch   = "LEADER_EPOCH"
	RestartProducerID    = "PRODUCER_ID"
)

// RestartReason says why a client will not continue at Kafka, or returns "".
func RestartReason(c clientinfo.Client, ret *meta.Return, now types.Millis) string {
	uses := func(match func(*meta.ReturnTopic) bool) bool {
		return slices.ContainsFunc(ret.Topics, func(t meta.ReturnTopic) bool {
			return match(&t) && c.MayUse(func(name string) bool { return name == t.Name })
		})
	}
	keepsEpochs := c.KeepsHigherEpoch() || c.ProducedAt > 0 && !c.ForgetsEpochs()
	switch {
	case !c.MayUse(func(name string) bool { return ret.Topic(name) != nil }):
	case clientinfo.IsStreamsProducer(c.ClientID): // Streams replaces it when it leaves its group
	case c.TransactionalID != "":
		return RestartTransactional
	case c.FetchedAt > 0 && uses(LowersOffsets):
		return RestartLowerOffsets
	case IsPaused(c, now) && uses(HidesEpochs):
		return RestartNotFetching
	case c.MayKeepTopicID() && uses(hasOtherID):
		return RestartNewTopicID
	case keepsEpochs && uses(HidesEpochs):
		return RestartLeaderEpoch
	case returnway.Of(ret).KeepsBatches: // and so the producers' sequence numbers
	case c.Idempotent && !c.IsJava() && !c.IsFranzGo(): // only those always restart their sequence numbers
		return RestartSequenceGap
	}
	return ""
}

// HasOldProducerID reports a producer of the returned topics whose id a new Kafka can issue again. That cluster would then
// take the batches of one for the retries of the other, and acknowledge them unwritten. A guest uses up those ids.
func HasOldProducerID(c clientinfo.Client, ret *meta.Return) bool {
	isReturned := func(name string) bool { return ret.Topic(name) != nil }
	return !returnway.Of(ret).KeepsBatches && c.HasKafkaProducerID && c.MayUse(isReturned)
}

// LowersOffsets reports whether some of a topic's records get lower offsets at Kafka.
func LowersOffsets(t *meta.ReturnTopic) bool {
	for n := range t.Partitions {
		if t.Lowers(int32(n)) {
			return true
		}
	}
	return false
}

// HidesEpochs reports whether a handover has to make clients forget a topic's leader epochs, because Kafka's stay lower.
func HidesEpochs(t *meta.ReturnTopic) bool { return !t.RaisesEpochs }

// HidesAnyEpochs is HidesEpochs for a whole return.
func HidesAnyEpochs(ret *meta.Return) bool {
	return slices.ContainsFunc(ret.Topics, func(t meta.ReturnTopic) bool { return HidesEpochs(&t) })
}

// hasOtherID reports whether Kafka's topic will have another id than the one here. An aborted return may have created it.
func hasOtherID(t *meta.ReturnTopic) bool { return t.Recreates() || t.KafkaID != t.ID }

// HasFranzGoWriter reports whether a handover has to wait until a franz-go producer has accepted a lower leader epoch.
func HasFranzGoWriter(connected []clientinfo.Client, ret *meta.Return, now types.Millis) bool {
	return slices.ContainsFunc(connected, func(c clientinfo.Client) bool {
		isHidden := func(name string) bool { return ret.Topic(name) != nil && HidesEpochs(ret.Topic(name)) }
		return c.IsFranzGo() && IsWriting(c, now) && HidesAnyEpochs(ret) && c.MayUse(isHidden) && RestartReason(c, ret, now) == ""
	})
}
