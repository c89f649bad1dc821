package tasks

import (
	"errors"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
)

// isCommittedOnlyHere reports whether a transaction that the promotion kept is committed here and not at Kafka.
// One that is still open here counts too, because it can be committed during the return.
func (v *visit) isCommittedOnlyHere(rec *meta.PartitionRecord, kafka, local logcopy.Log, promotedAt types.Offset) (bool, error) {
	if l := v.partition.Log(); l == nil || l.View().LastStable < promotedAt {
		return true, nil
	}
	here, err := firstOutcomes(local, promotedAt, rec.KeptTransactions)
	if err != nil || len(here) == 0 {
		return false, err
	}
	there, err := firstOutcomes(kafka, promotedAt, rec.KeptTransactions)
	for producer, committed := range here {
		if committed && !there[producer] {
			return true, err
		}
	}
	return false, err
}

var errAllFound = errors.New("all markers are found")

// firstOutcomes reports for some producers whether their first marker from an offset on is a commit.
func firstOutcomes(l logcopy.Log, from types.Offset, producers map[types.ProducerID]string) (map[types.ProducerID]bool, error) {
	commits := map[types.ProducerID]bool{}
	err := logcopy.EachBatch(l, from, func(h *batch.Header, raw []byte) error {
		if _, found := commits[h.ProducerID]; found || producers[h.ProducerID] == "" || !h.IsControl() || h.RecordsCount == 0 {
			return nil
		}
		marker, err := batch.ParseMarker(raw)
		commits[h.ProducerID] = marker.Kind == batch.Commit
		if err == nil && len(commits) == len(producers) {
			return errAllFound
		}
		return err
	})
	if errors.Is(err, errAllFound) {
		err = nil
	}
	return commits, err
}
