package planrecord

import (
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/types"
)

// SilentMs is the time without a fetch after which a connection may be a leftover.
const SilentMs = types.Millis(30_000)

// IsPaused reports a consumer that has stopped fetching and may resume where it was. A group
// member gets new positions when it rejoins, and Streams' restore consumer with each task.
func IsPaused(c clientinfo.Client, now types.Millis) bool {
	return c.FetchedAt > 0 && now-c.FetchedAt >= SilentMs && !c.Member && !strings.HasSuffix(c.ClientID, "-restore-consumer")
}

// Why a client needs a restart.
const (
	RestartTransactional = "TRANSACTIONAL"
	RestartSequenceGap   = "SEQUENCE_GAP"
	RestartNewTopicID    = "NEW_TOPIC_ID"
	RestartLowerOffsets  = "LOWER_OFFSETS"
	RestartNotFetching   = "NOT_FETCHING"
)

// RestartReason says why a client will not continue at Kafka, or returns "".
func RestartReason(c clientinfo.Client, ret *meta.Return, now types.Millis) string {
	uses := func(match func(*meta.ReturnTopic) bool) bool {
		return slices.ContainsFunc(ret.Topics, func(t meta.ReturnTopic) bool {
			return match(&t) && c.MayUse(func(name string) bool { return name == t.Name })
		})
	}
	lowered := func(t *meta.ReturnTopic) bool {
		for n := range t.Partitions {
			if t.Lowers(int32(n)) {
				return true
			}
		}
		return false
	}
	switch {
	case !c.MayUse(func(name string) bool { return ret.Topic(name) != nil }):
	case c.TransactionalID != "":
		return RestartTransactional
	case c.FetchedAt > 0 && uses(lowered):
		return RestartLowerOffsets
	case IsPaused(c, now):
		return RestartNotFetching
	case c.Software == "kgo" && uses(hasOtherID):
		return RestartNewTopicID
	case c.Idempotent && (strings.Contains(c.Software, "rdkafka") || strings.HasPrefix(c.Software, "confluent-kafka")):
		return RestartSequenceGap
	}
	return ""
}

// hasOtherID reports whether Kafka's topic will have another id than the one here. An aborted return may have created it.
func hasOtherID(t *meta.ReturnTopic) bool { return t.Recreates() || t.KafkaID != t.ID }
