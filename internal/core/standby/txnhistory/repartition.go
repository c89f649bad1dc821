package txnhistory

import (
	"fmt"
	"math"
	"regexp"
	"strings"

	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// IsRepartition reports whether a topic is named like a Kafka Streams repartition topic.
// Streams deletes such records once it has processed them, so a lagging mirror skips some.
// A point is then only consistent if it lies after the deletion.
func IsRepartition(topic string) bool {
	return strings.HasSuffix(topic, "-repartition") || strings.HasSuffix(topic, "-topic") && foreignKeyJoin.MatchString(topic)
}

// foreignKeyJoin matches the two repartition topics of such a join, with a given name or a generated one.
var foreignKeyJoin = regexp.MustCompile(
	`-(subscription-(registration|response)|KTABLE-FK-JOIN-SUBSCRIPTION-(REGISTRATION|RESPONSE)-\d+)-topic$`)

// IsStreamsInternal reports whether a topic is named like one that a reset of Kafka Streams deletes.
func IsStreamsInternal(topic string) bool {
	return strings.HasSuffix(topic, "-changelog") || IsRepartition(topic)
}

// addSkippedProducers assumes that each producer of an application has markers in the
// deleted part of its repartition topics, of which the standby may have seen nothing.
func (l *Log) addSkippedProducers(parts []mirror.TxnFacts, index map[types.TopicPartition]int) {
	producers := map[string]map[types.ProducerID]bool{}
	for _, e := range l.Entries {
		if group := e.Commits[0].Group; e.Transactional {
			if producers[group] == nil {
				producers[group] = map[types.ProducerID]bool{}
			}
			producers[group][e.Producer] = true
		}
	}
	for key := range l.LastTxn {
		i, mirrored := index[key.TopicPartition]
		if !mirrored || !IsRepartition(key.Topic) || parts[i].Start == 0 {
			continue
		}
		if parts[i].Older == nil {
			parts[i].Older = map[types.ProducerID]int16{}
		}
		for id := range producers[key.Group] {
			if _, known := parts[i].Older[id]; !known {
				parts[i].Older[id] = math.MaxInt16
			}
		}
	}
}

// checkPurged rejects an offset from which an application would miss repartition records.
func checkPurged(c Commit, logStart types.Offset) *mirror.Refusal {
	if !IsRepartition(c.Topic) || max(c.Offset, 0) >= logStart {
		return nil
	}
	return &mirror.Refusal{Reason: mirror.UnknownTransactions, Detail: fmt.Sprintf(
		"group %q would resume %s at offset %d, but the source has purged it up to %d: "+
			"let the mirror catch up, or fail over with --no-consistent",
		c.Group, c.TopicPartition, max(c.Offset, 0), logStart)}
}
