package convert

import (
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/txn"
)

// A failover can lose an idempotent producer's last batches. This cluster accepts the gap in its sequence numbers, but Kafka
// does so only for a producer that it does not know, and librdkafka stops at the rejection. The conversion therefore hides
// the producers that have not written since the failover. Kafka then cannot recognize their retries, so the operator decides.

// DoubledRetries is the name by which the operator accepts that risk.
const DoubledRetries = "doubled-retries"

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
func (j *job) producersForKafka(r *replica) (*txn.State, error) {
	made := j.lossyPromotion(r)
	if made == nil {
		return nil, nil
	}
	state, err := r.log.ProducersAt(r.log.View().LogEnd)
	if err != nil || state.RemoveBelow(made.LogEnd) == 0 {
		return nil, err
	}
	return state, nil
}

// retryFaults rejects the conversion if a producer that Kafka will not know could retry a mirrored batch. Some clients do so
// for as long as they run.
func (j *job) retryFaults() []string {
	faults := named{}
	for _, r := range j.replicas {
		if j.request.AcceptsRetries || !j.leads(r) {
			continue
		}
		state, err := j.producersForKafka(r)
		if err != nil {
			faults.add(fmt.Sprintf("the producer state cannot be read (%v)", err), r.name.Topic)
		} else if state != nil {
			faults.add("idempotent producers have not written since the failover, and Kafka would store their retries twice; "+
				"move those that still run here first, and then add --accept "+DoubledRetries, r.name.Topic)
		}
	}
	return faults.sentences(j.nodePrefix())
}
