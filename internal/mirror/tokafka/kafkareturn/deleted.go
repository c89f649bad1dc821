package kafkareturn

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/storage/vault"
)

// describeDeletedTopics adds the unreplayed tails of the topics that clients have deleted here. No replay of a return
// selects them, because their records might have been deleted with the topic.
func describeDeletedTopics(rec *meta.MirrorRecord, entries []vault.Entry, described map[string]*meta.LedgerRecord) {
	if rec.Stay == nil {
		return
	}
	byName := map[string][]meta.DeletedTopic{}
	for _, t := range rec.Stay.Topics {
		byName[t.Name] = append(byName[t.Name], t)
	}
	for _, e := range entries {
		isTail := slices.ContainsFunc(byName[e.Topic], func(t meta.DeletedTopic) bool { return isTailOf(t, e) })
		if isTail && e.Records > 0 && !e.IsReplayed() && described[e.ID] == nil {
			described[e.ID] = &meta.LedgerRecord{
				Mirror: rec.Name, Kind: meta.LedgerDeleted, State: meta.LedgerOwed,
				Topic: e.Topic, Partition: e.Partition, From: e.From, To: e.To, Records: e.Records, SavedAt: e.At,
			}
		}
	}
}

// isTailOf reports whether an entry with a deleted topic's name is from that topic's last failover.
func isTailOf(t meta.DeletedTopic, e vault.Entry) bool {
	switch {
	case len(t.Failovers) == 0 || e.Cause != vault.CauseSourceTail:
		return false
	case e.Truncated != nil:
		return e.Truncated.FailedOverAt == t.Failover(e.Partition).At
	}
	return e.AtKafka != nil && e.AtKafka.TopicID == t.KafkaID && e.AtKafka.PromotedAt == t.Failovers[0].At
}
