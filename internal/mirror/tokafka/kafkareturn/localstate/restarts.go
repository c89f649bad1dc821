package localstate

import (
	"slices"
	"strings"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Why a client needs a restart.
const (
	RestartTransactional = "TRANSACTIONAL"
	RestartSequenceGap   = "SEQUENCE_GAP"
	RestartNewTopicID    = "NEW_TOPIC_ID"
	RestartLowerOffsets  = "LOWER_OFFSETS"
	RestartNotFetching   = "NOT_FETCHING"
)

// RestartReason says why a client will not continue at Kafka, or returns "".
func RestartReason(c clients.Client, ret *meta.Return, now types.Millis) string {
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
