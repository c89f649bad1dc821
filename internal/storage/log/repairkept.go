package log

import (
	"bytes"
	"crypto/md5"
	"maps"
	"slices"

	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// keyDigest stands for a record's key.
type keyDigest = [md5.Size]byte

// keptRecords concerns the records that a log keeps below its upstream's log start. The upstream
// cleaner does not know them, and removes the tombstones and markers that apply to them. A repair
// must preserve the effect of those that the log has.
type keptRecords struct {
	// deleted has the keys of committed tombstones that the upstream no longer has.
	deleted map[keyDigest]bool
	// markers has each producer's first marker above the kept records, in offset order.
	markers []ownMarker
}

type ownMarker struct {
	batch.Header
	raw []byte
}

// findKept compares the log's tombstones above the kept records with the download.
func (r *Repair) findKept() (k keptRecords, err error) {
	if r.l.View().LogStart >= r.from {
		return k, nil
	}
	tombstones, err := r.ownTombstones(&k)
	if err != nil {
		return k, err
	}
	err = r.eachChunk(func(raw []byte) error {
		for it := batch.Iterate(raw); it.Next(); {
			if err := eachTombstone(it.Raw, func(rec *batch.Record) { delete(tombstones, rec.Offset) }); err != nil {
				return err
			}
		}
		return nil
	})
	k.deleted = map[keyDigest]bool{}
	for _, key := range tombstones {
		k.deleted[key] = true
	}
	return k, err
}

// ownTombstones returns the log's committed tombstones in the downloaded range, and sets k.markers.
func (r *Repair) ownTombstones(k *keptRecords) (map[types.Offset]keyDigest, error) {
	committed := map[types.Offset]keyDigest{}
	pending, ended := map[types.ProducerID]map[types.Offset]keyDigest{}, map[types.ProducerID]bool{}
	visit := func(h *batch.Header, raw []byte) error {
		if h.IsControl() {
			m, err := batch.ParseMarker(raw)
			if err != nil || m.Kind != batch.Commit && m.Kind != batch.Abort {
				return nil // an emptied marker, or another control batch
			}
			if m.Kind == batch.Commit {
				maps.Copy(committed, pending[h.ProducerID])
			}
			delete(pending, h.ProducerID)
			if !ended[h.ProducerID] && h.BaseOffset < r.End {
				ended[h.ProducerID], k.markers = true, append(k.markers, ownMarker{*h, bytes.Clone(raw)})
			}
			return nil
		}
		if h.BaseOffset >= r.End {
			return nil
		}
		into := committed
		if h.IsTransactional() {
			if pending[h.ProducerID] == nil {
				pending[h.ProducerID] = map[types.Offset]keyDigest{}
			}
			into = pending[h.ProducerID]
		}
		return eachTombstone(raw, func(rec *batch.Record) { into[rec.Offset] = md5.Sum(rec.Key) })
	}
	_, err := r.readOwn(r.from, r.l.View().LogEnd, func(raw []byte) error {
		for it := batch.Iterate(raw); it.Next(); {
			if err := visit(&it.Header, it.Raw); err != nil {
				return err
			}
		}
		return nil
	})
	return committed, err
}

func eachTombstone(raw []byte, f func(*batch.Record)) error {
	it := batch.Records(raw, nil)
	for it.Next() {
		if it.Record.Key != nil && it.Record.Value == nil {
			f(&it.Record)
		}
	}
	return it.Err()
}

// withoutDeleted removes the records of deleted keys from kept batches. Every batch stays, if need be empty.
func (k *keptRecords) withoutDeleted(batches []byte) (out []byte, err error) {
	if len(k.deleted) == 0 {
		return batches, nil
	}
	builder := batch.NewBuilder(batch.BuilderOptions{})
	for it := batch.Iterate(batches); it.Next(); {
		var left []batch.Record
		h, raw, records := &it.Header, it.Raw, batch.Records(it.Raw, nil)
		for records.Next() {
			if key := records.Record.Key; h.IsControl() || key == nil || !k.deleted[md5.Sum(key)] {
				left = append(left, records.Record)
			}
		}
		if err = records.Err(); err == nil && len(left) < int(h.RecordsCount) {
			raw, err = rebuildBatch(builder, h, left, horizonOf(h))
		}
		if err != nil {
			return nil, err
		}
		out = append(out, raw...)
	}
	return out, nil
}

// keepMarkersOf forgets all markers but those that end the given transactions.
func (k *keptRecords) keepMarkersOf(open []txn.Txn) {
	k.markers = slices.DeleteFunc(k.markers, func(m ownMarker) bool {
		return !slices.ContainsFunc(open, func(t txn.Txn) bool { return t.ProducerID == m.ProducerID })
	})
}

// takeMarkers removes and returns the markers below an offset.
func (k *keptRecords) takeMarkers(below types.Offset) (out []byte) {
	for ; len(k.markers) > 0 && k.markers[0].BaseOffset < below; k.markers = k.markers[1:] {
		out = append(out, k.markers[0].raw...)
	}
	return out
}

// withMarkers merges the markers into downloaded batches, in place of any that were emptied.
func (k *keptRecords) withMarkers(batches []byte) (out []byte) {
	if len(k.markers) == 0 {
		return batches
	}
	for it := batch.Iterate(batches); it.Next(); {
		out = append(out, k.takeMarkers(it.Header.BaseOffset)...)
		if own := k.takeMarkers(it.Header.NextOffset()); own != nil {
			out = append(out, own...)
		} else {
			out = append(out, it.Raw...)
		}
	}
	return out
}
