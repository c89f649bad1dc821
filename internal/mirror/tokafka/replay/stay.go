package replay

import (
	"context"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// A return copies all tombstones of the stay to Kafka, whose cleaner may remove them before the replay. The vault
// entry to which the return has moved this cluster's own records then still has them.

// mayHaveLostTombstone reports whether compaction may have removed a tombstone from an offset on without a trace.
func (k *keyIndex) mayHaveLostTombstone(from types.Offset) bool {
	d := k.divergence
	expired := func(written types.Millis) bool { return k.readAt-written >= k.request.Settings.DeleteRetention }
	switch {
	case k.request.KeepsTombstones && from >= d.Offset:
		return false
	case d.Stay == nil, from < d.Offset:
		return (d.Compacted || k.lastGap >= from) && expired(d.At)
	case k.knowsStay:
		return k.lastGap >= d.Stay.KafkaEnd && expired(d.Stay.FencedAt)
	}
	return k.lastGap >= from && expired(d.Stay.CopiedAt)
}

// readStay marks the keys that were written during the stay, unless the destination must still show all of them.
func (k *keyIndex) readStay(ctx context.Context) error {
	stay, entry := k.divergence.Stay, k.request.Stay
	if stay == nil || !k.request.Settings.Compact || !k.mayHaveLostTombstone(k.divergence.Offset) {
		return nil
	}
	if entry == nil {
		k.knowsStay = stay.From >= stay.To
		return nil
	}
	open := map[types.ProducerID][]*keyState{}
	err := walk(ctx, entry, func(h *batch.Header, raw []byte) error {
		if h.NextOffset() <= stay.From {
			return nil
		}
		if h.IsControl() {
			endTransaction(open, h, raw)
			return nil
		}
		return eachRecord(raw, func(rec *batch.Record) error {
			state := k.keys[string(rec.Key)]
			switch {
			case state == nil, rec.Key == nil, rec.Offset < stay.From, k.isReplayed(rec):
			case state.lateAt > 0 && rec.Timestamp < state.lateAt:
			case h.IsTransactional():
				open[h.ProducerID] = append(open[h.ProducerID], state)
			default:
				state.writtenInStay = true
			}
			return nil
		})
	})
	k.knowsStay = err == nil
	return err
}

// isReplayed reports whether a record is a copy of one in the entry or in a related one, and so not newer.
func (k *keyIndex) isReplayed(rec *batch.Record) bool {
	_, related := k.versionOf(stored{Record: asClientRecord(rec)})
	return related
}

// endTransaction applies a control batch to the keys that its producer has written.
func endTransaction(open map[types.ProducerID][]*keyState, h *batch.Header, raw []byte) {
	marker, err := batch.ParseMarker(raw)
	if err != nil {
		return // a control record that is no marker ends nothing
	}
	if marker.Kind == batch.Commit {
		for _, state := range open[h.ProducerID] {
			state.writtenInStay = true
		}
	}
	delete(open, h.ProducerID)
}
