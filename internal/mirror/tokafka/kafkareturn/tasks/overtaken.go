package tasks

import (
	"errors"
	"hash/maphash"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/mirror/tokafka/replay/retries"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// A replay appends Kafka's tail after the records that were written here. In a topic that is not compacted, nothing
// then keeps a consumer from taking an old record for its key's newest. The tail can also have records that their producer
// has sent again here, because Kafka's response was lost.

const (
	// overtakenKeysMax bounds the keys of a tail that are remembered, and overtakenBytesMax how much of
	// the local log is searched for them. Beyond either, a record with a key counts as overtaken.
	overtakenKeysMax  = 200_000
	overtakenBytesMax = 64 << 20
)

// errEnough ends a visit early.
var errEnough = errors.New("enough has been read")

// surveyOvertaken sets Survey.Overtaken for the tail at Kafka, and for those that are only in this vault.
func (v *Visit) surveyOvertaken(s *writeback.Survey, kafka, local logcopy.Log) (err error) {
	image := v.Env.Node.Image()
	topic, exists := image.Topic(v.ID)
	rec, _ := image.Partition(v.ID, v.Partition)
	failover := rec.LastPromotion()
	if !exists {
		return nil
	}
	failedOver := localstate.KeyPartitions(image, v.ID)
	keysHaveMoved := failedOver > 0 && failedOver != topic.Record.Partitions
	if failover == nil {
		failover = &meta.PromotionRecord{LogEnd: local.End}
	}
	if !keysHaveMoved && (failover.LogEnd >= local.End || v.Env.Config.Topic(topic.Record.Configs).Compact) {
		return nil
	}
	var tails []retries.Batches
	if s.TailRecords > 0 {
		tails = append(tails, func(visit func(*batch.Header, []byte) error) error { return logcopy.EachBatch(kafka, s.Tail, visit) })
	}
	for _, e := range v.Env.VaultWriter.EntriesOf(v.TopicPartition) {
		if v.isRemovedTail(e, failover.At) {
			tails = append(tails, func(visit func(*batch.Header, []byte) error) error { return v.Env.VaultWriter.Batches(e.ID, visit) })
		}
	}
	s.Overtaken, err = countOvertaken(tails, func(visit func(*batch.Header, []byte) error) error {
		err := logcopy.EachBatch(local, failover.LogEnd, visit)
		if err == nil && keysHaveMoved { // the other partitions are not searched, so any key may be there
			return errEnough
		}
		return err
	})
	return err
}

// surveyContest sets Survey.ContestsTruncated.
func (v *Visit) surveyContest(s *writeback.Survey) error {
	rec, _ := v.Env.Node.Image().Partition(v.ID, v.Partition)
	failover := rec.LastPromotion()
	if t, _ := v.copying(); failover == nil || s.TailRecords == 0 || t != nil {
		return nil
	}
	for _, e := range v.Env.VaultWriter.EntriesOf(v.TopicPartition) {
		if e.Truncated == nil || !v.isRemovedTail(e, failover.At) || e.To <= s.Tail {
			continue
		}
		last := min(e.To, s.KafkaEnd) - 1
		end, err := v.epochEnd(e.EpochAt(last))
		if err != nil {
			return err
		}
		s.ContestsTruncated = s.ContestsTruncated || end.Epoch != e.EpochAt(last) || end.End <= last
	}
	return nil
}

// isRemovedTail reports whether a truncation or an aborted rebuild has left an entry of a failover to be replayed.
func (v *Visit) isRemovedTail(e vault.Entry, failedOverAt types.Millis) bool {
	switch {
	case e.Cause != vault.CauseSourceTail, e.IsReplayed():
		return false
	case e.Truncated != nil:
		return e.Truncated.FailedOverAt == failedOverAt
	}
	atKafka := v.View.Topics[v.Topic]
	isOfFailover := e.AtKafka != nil && e.AtKafka.PromotedAt == localstate.PromotedAt(v.Env.Node.Image(), v.ID)
	wasCut := v.Earlier != nil && v.Earlier.ProvedIn > 0
	return isOfFailover && (wasCut || atKafka == nil || atKafka.ID != e.AtKafka.TopicID)
}

// countOvertaken returns at most how many records of the tails have a key that the newer batches have too. A proven
// retry is not among them.
func countOvertaken(tails []retries.Batches, newer retries.Batches) (overtaken int64, err error) {
	isCutShort := false
	searched := func(visit func(*batch.Header, []byte) error) error {
		read := 0
		err := newer(func(h *batch.Header, raw []byte) error {
			read += len(raw)
			if read > overtakenBytesMax {
				return errEnough
			}
			return visit(h, raw)
		})
		if errors.Is(err, errEnough) {
			isCutShort = true
			return nil
		}
		return err
	}
	seed, keys := maphash.MakeSeed(), map[uint64]int64{}
	for _, tail := range tails {
		var verdict vault.Retries
		if err := (retries.Search{Tail: tail, Newer: searched}).AddTo(&verdict); err != nil {
			return 0, err
		}
		err := tail(eachRecord(func(_ *batch.Header, r *batch.Record) {
			if r.Key != nil && !verdict.IsRetried(r.Offset) && !countBounded(keys, maphash.Bytes(seed, r.Key)) {
				overtaken++
			}
		}))
		if err != nil {
			return 0, err
		}
	}
	if len(keys) == 0 {
		return overtaken, nil
	}
	err = searched(eachRecord(func(_ *batch.Header, r *batch.Record) {
		if r.Key != nil {
			key := maphash.Bytes(seed, r.Key)
			overtaken += keys[key]
			delete(keys, key)
		}
	}))
	if isCutShort {
		for _, records := range keys {
			overtaken += records
		}
	}
	return overtaken, err
}

// countBounded counts a hash, and reports false if there is no room for it.
func countBounded(counts map[uint64]int64, hash uint64) bool {
	if counts[hash] == 0 && len(counts) >= overtakenKeysMax {
		return false
	}
	counts[hash]++
	return true
}

// eachRecord returns a function that visits a batch's records, unless it is a transaction marker.
func eachRecord(visit func(*batch.Header, *batch.Record)) func(*batch.Header, []byte) error {
	var scratch batch.Scratch
	return func(h *batch.Header, raw []byte) error {
		if h.IsControl() {
			return nil
		}
		it := batch.Records(raw, &scratch)
		for it.Next() {
			visit(h, &it.Record)
		}
		return it.Err()
	}
}
