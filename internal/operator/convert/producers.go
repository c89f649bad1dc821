package convert

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
)

// A failover can lose an idempotent producer's last batches. This cluster accepts the gap in its sequence numbers, but Kafka
// does so only for a producer that it does not know, and librdkafka stops at the rejection. The conversion therefore hides
// the producers that have not written since the failover. Kafka then cannot recognize their retries, so it waits for those.

// DoubledRetries is the name by which the operator accepts that risk instead.
const DoubledRetries = "doubled-retries"

// retryTime is the longest default time for which Java and librdkafka retry a batch.
const retryTime = types.Millis(5 * time.Minute / time.Millisecond)

// lossyPromotion returns the failover that may have lost a tail of a replica's partition, or nil.
func (j *job) lossyPromotion(r *replica) *meta.PromotionRecord {
	made := r.record.LastPromotion()
	if made == nil || j.request.Drill != "" {
		return nil
	}
	if m, exists := j.layout.image.Mirror(made.Mirror); exists && m.Record.SwitchedOver == made.StartID {
		return nil
	}
	return made
}

// producersForKafka returns a replica's producer state without the producers that may continue after a gap, or nil if there
// are none.
func (j *job) producersForKafka(r *replica) *txn.State {
	made := j.lossyPromotion(r)
	if made == nil {
		return nil
	}
	state := r.log.CloneProducers()
	if state.RemoveBelow(made.LogEnd) == 0 {
		return nil
	}
	return state
}

// retryFaults rejects the conversion while a producer that Kafka will not know may still retry a mirrored batch.
func (j *job) retryFaults() []string {
	var topics []string
	var wait types.Millis
	for _, r := range j.replicas {
		if j.request.AcceptsRetries || !j.leads(r) || j.producersForKafka(r) == nil {
			continue
		}
		made := r.record.LastPromotion()
		left := cmp.Or(made.SourceSeenAt, made.At) + retryTime - j.broker.Now()
		if left > 0 {
			topics, wait = append(topics, r.name.Topic), max(wait, left)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%sidempotent producers have not written since the failover, and Kafka would store their "+
		"retries twice; move them here first, wait %d seconds, or add --accept %s: %s",
		j.nodePrefix(), wait/1000+1, DoubledRetries, phrase.Names(slices.Compact(topics)))}
}
