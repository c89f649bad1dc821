package offsetlog

import (
	"fmt"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// decode reads the complete batches of a fetch response.
func decode(records []byte) ([]txnhistory.Batch, error) {
	whole, err := batch.Whole(records, func(batch.Header) {})
	if err != nil {
		return nil, err
	}
	var out []txnhistory.Batch
	var scratch batch.Scratch
	for it := batch.Iterate(whole); it.Next(); {
		b, err := decodeBatch(&it.Header, it.Raw, &scratch)
		if err != nil {
			return nil, fmt.Errorf("batch at offset %d: %w", it.Header.BaseOffset, err)
		}
		out = append(out, b)
	}
	return out, nil
}

func decodeBatch(h *batch.Header, raw []byte, scratch *batch.Scratch) (txnhistory.Batch, error) {
	b := txnhistory.Batch{
		Base: h.BaseOffset, Next: h.NextOffset(), LeaderEpoch: h.PartitionLeaderEpoch,
		Compacted: h.RecordsCount <= h.LastOffsetDelta, Producer: h.ProducerID, Epoch: h.ProducerEpoch,
	}
	if err := batch.VerifyCRC(raw); err != nil || h.RecordsCount == 0 {
		return b, err
	}
	if h.IsControl() {
		marker, err := batch.ParseMarker(raw)
		switch marker.Kind {
		case batch.Commit:
			b.Kind = txnhistory.CommitMarker
		case batch.Abort:
			b.Kind = txnhistory.AbortMarker
		}
		return b, err
	}
	if h.IsTransactional() {
		b.Kind = txnhistory.Transactional
	}
	it := batch.Records(raw, scratch)
	for it.Next() {
		r, err := coordinator.DecodeOffset(it.Record.Key, it.Record.Value)
		if err != nil {
			return b, err
		}
		if r == nil {
			continue
		}
		v := txnhistory.Value{Offset: types.NoOffset, Epoch: types.NoLeaderEpoch, Position: it.Record.Offset}
		if r.Value != nil && r.Value.Offset >= 0 {
			v.Offset, v.Epoch, v.Metadata = r.Value.Offset, r.Value.LeaderEpoch, r.Value.Metadata
		}
		b.Commits = append(b.Commits, txnhistory.Commit{Key: txnhistory.Key{Group: r.Group, TopicPartition: r.TopicPartition}, Value: v})
	}
	return b, it.Err()
}
