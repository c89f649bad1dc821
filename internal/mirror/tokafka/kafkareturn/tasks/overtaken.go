package tasks

import (
	"errors"
	"hash/maphash"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// A replay appends Kafka's tail after the records that were written here. In a topic that is not compacted, nothing
// then keeps a consumer from taking an old record for its key's newest.

const (
	// overtakenKeysMax bounds the keys of a tail that are remembered, and overtakenBytesMax how much of the local log
	// is searched for them. Beyond either, a record counts as overtaken.
	overtakenKeysMax  = 200_000
	overtakenBytesMax = 64 << 20
)

// batches visits a sequence of batches.
type batches func(visit func(*batch.Header, []byte) error) error

// errEnough ends a visit early.
var errEnough = errors.New("enough has been read")

// surveyOvertaken sets Survey.Overtaken for the tail at Kafka, and for those that are only in this vault.
func (v *visit) surveyOvertaken(s *writeback.Survey, kafka, local logcopy.Log) (err error) {
	image := v.env.Node.Image()
	topic, exists := image.Topic(v.ID)
	rec, _ := image.Partition(v.ID, v.Partition)
	failover := rec.LastPromotion()
	if !exists || failover == nil || failover.LogEnd >= local.End || v.env.Config.Topic(topic.Record.Configs).Compact {
		return nil
	}
	var tails []batches
	if s.TailRecords > 0 {
		tails = append(tails, func(visit func(*batch.Header, []byte) error) error { return logcopy.EachBatch(kafka, s.Tail, visit) })
	}
	for _, e := range v.env.VaultWriter.EntriesOf(v.TopicPartition) {
		if v.isRemovedTail(e, failover.At) {
			tails = append(tails, func(visit func(*batch.Header, []byte) error) error { return v.env.VaultWriter.Batches(e.ID, visit) })
		}
	}
	s.Overtaken, err = countOvertaken(tails, func(visit func(*batch.Header, []byte) error) error {
		return logcopy.EachBatch(local, failover.LogEnd, visit)
	})
	return err
}

// isRemovedTail reports whether a truncation or an aborted rebuild has left an entry of a failover to be replayed.
func (v *visit) isRemovedTail(e vault.Entry, failedOverAt types.Millis) bool {
	switch {
	case e.Cause != vault.CauseSourceTail, e.IsReplayed():
		return false
	case e.Truncated != nil:
		return e.Truncated.FailedOverAt == failedOverAt
	}
	atKafka := v.view.Topics[v.Topic]
	isOfFailover := e.AtKafka != nil && e.AtKafka.PromotedAt == localstate.PromotedAt(v.env.Node.Image(), v.ID)
	return isOfFailover && (atKafka == nil || atKafka.ID != e.AtKafka.TopicID)
}

// countOvertaken returns at most how many records of the tails have a key that the newer batches have too.
func countOvertaken(tails []batches, newer batches) (overtaken int64, err error) {
	seed, unmatched := maphash.MakeSeed(), map[uint64]int64{}
	for _, tail := range tails {
		err := tail(eachKey(func(key []byte) {
			if hash := maphash.Bytes(seed, key); unmatched[hash] > 0 || len(unmatched) < overtakenKeysMax {
				unmatched[hash]++
			} else {
				overtaken++
			}
		}))
		if err != nil {
			return 0, err
		}
	}
	if len(unmatched) == 0 {
		return 0, nil
	}
	match := eachKey(func(key []byte) {
		hash := maphash.Bytes(seed, key)
		overtaken += unmatched[hash]
		delete(unmatched, hash)
	})
	read := 0
	err = newer(func(h *batch.Header, raw []byte) error {
		read += len(raw)
		if len(unmatched) == 0 || read > overtakenBytesMax {
			return errEnough
		}
		return match(h, raw)
	})
	if !errors.Is(err, errEnough) {
		return overtaken, err
	}
	for _, records := range unmatched {
		overtaken += records
	}
	return overtaken, nil
}

// eachKey returns a function that visits the keys of a batch's records.
func eachKey(visit func(key []byte)) func(*batch.Header, []byte) error {
	var scratch batch.Scratch
	return func(h *batch.Header, raw []byte) error {
		if h.IsControl() {
			return nil
		}
		it := batch.Records(raw, &scratch)
		for it.Next() {
			if it.Record.Key != nil {
				visit(it.Record.Key)
			}
		}
		return it.Err()
	}
}
