package adopter

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// maxScanBytes bounds the search for a marker. That starts at its timestamp, so it is long only behind records from the future.
const maxScanBytes = 256 << 20

// examine adds one partition that this node leads to a report. made is nil if it is not promoted.
// A partition that cannot be read now is left out, and the producer retries.
func examine(p adoption.Producer, l host.LedPartition, rec *meta.PartitionRecord, made *meta.PromotionRecord, r *adoption.Report) {
	lg := l.Partition.Log()
	if epoch, err := l.Partition.LeaderEpoch(); lg == nil || made != nil && (err != nil || epoch < rec.LeaderEpoch) {
		return
	}
	if state, last, known := lg.Producer(p.ProducerID); known && state.Epoch >= p.Epoch {
		t := adoption.Trace{TopicPartition: l.Name, Epoch: state.Epoch, HasRecords: state.LastSequence != txn.NoSequence, Ending: adoption.Unreadable}
		if made != nil {
			ending, at, err := lastEnding(lg, state, last.Record, made.LogEnd, rec.KeptTransactions[p.ProducerID] == p.TransactionalID)
			if err != nil {
				return
			}
			t.Ending, t.Inherited, t.Earlier = ending, at >= 0 && at < sourceStart(rec, made), made.StartID != r.Generation
			t.First = ending == adoption.StillOpen && firstSequence(lg, state) == 0
		}
		r.Traces = append(r.Traces, t)
	}
	if made != nil {
		r.Examined++
	}
}

// firstSequence returns that of a producer's open transaction, or NoSequence if it cannot be read.
func firstSequence(l *log.Log, state txn.Producer) int32 {
	raw, _ := logread.ReadIntact(l, nil, state.TxnFirstOffset, l.View().LogEnd, batch.HeaderSize) // empty after an error
	h, err := batch.ParseHeader(raw)
	if err != nil || h.ProducerID != state.ID {
		return txn.NoSequence
	}
	return h.BaseSequence
}

// sourceStart returns the offset from which the promotion's source was the partition's primary.
func sourceStart(rec *meta.PartitionRecord, made *meta.PromotionRecord) (start types.Offset) {
	for _, timeline := range rec.Timelines {
		if timeline.FirstEpoch < made.PromotedEpoch {
			start = timeline.FirstOffset
		}
	}
	return start
}

// lastEnding finds a producer's last marker and its offset. Its state has that marker's timestamp, because the
// producer id never writes after a promotion. kept is set if the promotion lists it under the claimed transactional id.
func lastEnding(l *log.Log, state txn.Producer, lastOffset, promotedAt types.Offset, kept bool) (adoption.Ending, types.Offset, error) {
	view := l.View()
	if view.HighWatermark < promotedAt || state.TxnFirstOffset >= 0 && !kept {
		return adoption.Unreplicated, types.NoOffset, nil
	}
	if state.TxnFirstOffset >= 0 {
		return adoption.StillOpen, types.NoOffset, nil
	}
	first, found, err := l.OffsetForTimestamp(state.LastTimestamp, view.LogEnd)
	if err != nil || !found {
		return adoption.Unreadable, types.NoOffset, err
	}
	cursor := logread.Scan(l, max(first.Offset, lastOffset+1), view.LogEnd)
	for scanned := 0; scanned < maxScanBytes && cursor.NextIntact(); scanned += len(cursor.Raw) {
		h := &cursor.Header
		if h.IsControl() && h.ProducerID == state.ID && h.ProducerEpoch == state.Epoch && h.MaxTimestamp == state.LastTimestamp {
			return endingOf(cursor.Raw, h.BaseOffset >= promotedAt), h.BaseOffset, nil
		}
	}
	return adoption.Unreadable, types.NoOffset, cursor.Err()
}

func endingOf(marker []byte, afterPromotion bool) adoption.Ending {
	switch m, err := batch.ParseMarker(marker); {
	case err != nil: // compaction has emptied it
		return adoption.Unreadable
	case m.Kind == batch.Commit:
		return adoption.CommitMarker
	case afterPromotion:
		return adoption.Interrupted
	}
	return adoption.AbortMarker
}
