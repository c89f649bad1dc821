package guestplan

import (
	"slices"

	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
)

// whyRewritten says why a placed topic must be copied from its start, or returns "".
func whyRewritten(t *returnplan.TopicDraft) string {
	hasOffsets := func(s writeback.Survey) bool { return s.KafkaEnd > 0 }
	hasIdentical := func(s writeback.Survey) bool { return s.Identical > 0 }
	switch {
	case !slices.ContainsFunc(t.Surveys, hasOffsets):
		return ""
	case !t.WasMirrored && !slices.ContainsFunc(t.Surveys, hasIdentical):
		return "Kafka's topic is not the mirrored one"
	case !t.WasMirrored && t.Earlier == nil && slices.ContainsFunc(t.Surveys, returnplan.HasOlderAtKafka):
		return "Kafka has records that were deleted while another cluster was the primary"
	case t.NeedsRebuild != "":
		return t.NeedsRebuild
	case slices.ContainsFunc(t.Surveys, returnplan.IsCommittedHere):
		return "Kafka has aborted records that are committed here"
	case t.IsHeadless:
		return "Kafka's log starts above records that are kept here"
	case t.Compact:
		return whyIncomplete(t)
	case t.MayLackTombstones(t.DeleteRetentionMs):
		return keysSurvive
	}
	return ""
}

const keysSurvive = "keys that were deleted here could survive at Kafka"

// whyIncomplete says why Kafka's part of a compacted topic and the newer records may not add up to the keys here. Kafka's
// cleaner drops a value for a successor in the tail, and the cleaner here drops tombstones that Kafka still needs.
func whyIncomplete(t *returnplan.TopicDraft) string {
	if t.Earlier != nil {
		return "Kafka may have compacted it with the records of an aborted return"
	}
	for n, s := range t.Surveys {
		local := t.Partitions[n]
		switch {
		case hasOtherBatches(s), s.Writers.Expired, len(local.Tails) > 0, local.MayBeCompacted:
			return "Kafka may have compacted it with unmirrored records"
		case s.KafkaStart == s.KafkaEnd:
		case !local.KeepsTombstones, local.Failover == nil, s.Identical < local.Failover.LogEnd:
			return keysSurvive
		}
	}
	return ""
}
