package tasks

import (
	"maps"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/logcopy"
)

// isCommittedOnlyHere reports whether a transaction that the promotion kept is committed here and not at Kafka.
// One that is still open here counts too, because it can be committed during the return.
func (v *visit) isCommittedOnlyHere(rec *meta.PartitionRecord, kafka, local logcopy.Log, promotedAt types.Offset) (bool, error) {
	if l := v.partition.Log(); l == nil || l.View().LastStable < promotedAt {
		return true, nil
	}
	here, err := logcopy.FirstOutcomes(local, promotedAt)
	maps.DeleteFunc(here, func(producer types.ProducerID, _ writeback.Kind) bool { return rec.KeptTransactions[producer] == "" })
	if err != nil || len(here) == 0 {
		return false, err
	}
	there, err := logcopy.FirstOutcomes(kafka, promotedAt)
	return writeback.CommittedOnlyIn(here, there, true), err
}
