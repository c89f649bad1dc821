package kafkareturn

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// describeTruncated lists a truncated tail, if the return's plan has it and it may need a replay.
func describeTruncated(ret *meta.Return, t *meta.ReturnTopic, e vault.Entry) []savedTail {
	hasRecords := e.Truncated.Plain || len(e.Truncated.Producers) > 0
	if !slices.Contains(t.Partitions[e.Partition].Truncated, e.ID) || !hasRecords && t.Replay == nil {
		return nil
	}
	tail := describeTail(ret, t, e)
	tail.Truncated = true
	return []savedTail{tail}
}

// describeDisplaced lists an entry if it has returned records that Kafka has dropped in favour of a truncated tail.
// The mirror follows such an election by truncating back to where the return began.
func describeDisplaced(rec *meta.MirrorRecord, e vault.Entry) []savedTail {
	t := rec.Return.Topic(e.Topic)
	followsElection := e.Cause == log.CauseDivergence && e.OrderedBy == log.OrderedBySource || isMarkedLost(e)
	if len(rec.Truncated) == 0 || t == nil || t.Recreates() || !followsElection || e.At < rec.Return.StartedAt {
		return nil
	}
	if int(e.Partition) >= len(t.Partitions) || e.From > t.Partitions[e.Partition].Tail {
		return nil
	}
	tail := savedTail{Displaced: true, Replayed: isReplayedInto(e, e.Topic)}
	tail.SavedTail = status.SavedTail{
		Topic: e.Topic, Partition: e.Partition, From: e.From, To: e.To, Records: e.Records, Entry: e.ID,
	}
	return []savedTail{tail}
}
