package tasks

import (
	"cmp"
	"errors"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
)

// isCommittedOnlyHere reports whether a transaction that the promotion kept or completed is committed here and not at Kafka.
// One that is still open here counts too, because it can be committed during the return.
func (v *Visit) isCommittedOnlyHere(rec *meta.PartitionRecord, kafka, local logcopy.Log, promotedAt types.Offset) (bool, error) {
	producers := spared(rec)
	if len(producers) == 0 || kafka.Start >= promotedAt { // Kafka has none of their mirrored records
		return false, nil
	}
	if l := v.Replica.Log(); l == nil || l.View().LastStable < promotedAt {
		return true, nil
	}
	here, err := firstOutcomes(local, promotedAt, producers)
	if err != nil || len(here) == 0 {
		return false, err
	}
	there, err := firstOutcomes(kafka, promotedAt, producers)
	for producer, committed := range here {
		if committed && !there[producer] {
			return true, err
		}
	}
	return false, err
}

// isPartlyCopied reports whether an aborted guest has given Kafka a part of a transaction that is committed here, or still can
// be. Another guest would copy the rest, but a client cannot continue it.
func (v *Visit) isPartlyCopied(s *writeback.Survey, kafka, local logcopy.Log) (bool, error) {
	if v.ForGuest || v.Earlier == nil || len(s.Map) > 0 {
		return false, nil
	}
	if l := v.Replica.Log(); s.Undecided && (l == nil || l.View().LastStable < s.Tail) {
		return true, nil
	}
	return logcopy.LacksCopiedCommit(kafka, local, s.Tail)
}

// leaveCommittedHere removes the transactions that were open at the promotion, and are committed here too. An early
// save also leaves out those that are still open here, and is then provisional. A return's save waits for them.
func (v *Visit) leaveCommittedHere(straddling logcopy.Straddling) error {
	promotion := v.promotionFromKafka()
	if promotion == nil || straddling.Start() >= min(straddling.Tail, promotion.LogEnd) {
		return nil
	}
	rec, _ := v.Env.Node.Image().Partition(v.ID, v.Partition)
	producers := spared(rec)
	if len(producers) == 0 {
		return nil
	}
	other := *v // the caller keeps its view of the log
	local, err := other.OpenLocal()
	if err != nil {
		return err
	}
	shared := min(straddling.Tail, promotion.LogEnd)
	if local.Start > shared { // the markers are deleted, and only the promotion's own are on record
		for producer := range rec.CompletedTransactions {
			straddling.Leave(producer, shared)
		}
		return nil
	}
	outcomes, err := firstOutcomes(local, shared, producers)
	if err != nil {
		return err
	}
	for producer := range producers {
		first, straddles := straddling.FirstOffsets()[producer]
		isCommitted, hasEnded := outcomes[producer]
		isOpen := straddles && first < shared && !hasEnded && other.Marks.LastStable < shared
		if isOpen && !v.isEarly {
			return fmt.Errorf("the transaction of %s is committed at Kafka and still open here; "+
				"restart its job, so that it commits it here too, or abort it here with Kafka 4.4's kafka-transactions.sh "+
				"forceTerminateTransaction",
				cmp.Or(rec.KeptTransactions[producer], "a producer"))
		}
		if isCommitted || !hasEnded && v.isEarly {
			straddling.Leave(producer, shared)
		}
		v.Result.IsProvisional = v.Result.IsProvisional || isOpen
	}
	return nil
}

// spared returns the producers whose open transactions the promotion has not aborted. rec may be nil.
func spared(rec *meta.PartitionRecord) map[types.ProducerID]bool {
	if rec == nil {
		return nil
	}
	producers := map[types.ProducerID]bool{}
	for id := range rec.KeptTransactions {
		producers[id] = true
	}
	for id := range rec.CompletedTransactions {
		producers[id] = true
	}
	return producers
}

var errAllFound = errors.New("all markers are found")

// firstOutcomes reports for some producers whether their first marker from an offset on is a commit.
func firstOutcomes(l logcopy.Log, from types.Offset, producers map[types.ProducerID]bool) (map[types.ProducerID]bool, error) {
	commits := map[types.ProducerID]bool{}
	err := logcopy.EachBatch(l, from, func(h *batch.Header, raw []byte) error {
		if _, found := commits[h.ProducerID]; found || !producers[h.ProducerID] || !h.IsControl() || h.RecordsCount == 0 {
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
