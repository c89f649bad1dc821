package recovery

import (
	"errors"
	"maps"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// entryReads caches, by entry id, what the surveys of the vault have read. Entries never change, and surveys do not overlap.
type entryReads map[string]*entryRead

type entryRead struct {
	// times caches the results of timeAt by offset, and isIn caches the results of isIn by the other entry's id.
	times map[types.Offset]types.Millis
	isIn  map[string]bool
}

var errEnoughRead = errors.New("enough has been read")

func (reads entryReads) of(id string) *entryRead {
	if reads[id] == nil {
		reads[id] = &entryRead{times: map[types.Offset]types.Millis{}, isIn: map[string]bool{}}
	}
	return reads[id]
}

// keepOnly forgets the entries that have been purged.
func (reads entryReads) keepOnly(entries []vault.Entry) {
	isHeld := map[string]bool{}
	for _, e := range entries {
		isHeld[e.ID] = true
	}
	maps.DeleteFunc(reads, func(id string, _ *entryRead) bool { return !isHeld[id] })
}

// timeAt returns the time of an entry's batch at an offset, or 0 if that cannot be read.
func (reads entryReads) timeAt(v host.VaultWriter, id string, at types.Offset) types.Millis {
	times := reads.of(id).times
	if _, known := times[at]; !known {
		times[at] = 0
		_ = v.Batches(id, func(h *batch.Header, _ []byte) error { // the time is only a hint
			if h.NextOffset() <= at {
				return nil
			}
			times[at] = max(h.MaxTimestamp, 0)
			return errEnoughRead
		})
	}
	return times[at]
}

// isIn reports whether every batch of the entry id is also in the entry other.
func (reads entryReads) isIn(v host.VaultWriter, id, other string) bool {
	known := reads.of(id).isIn
	if _, found := known[other]; !found {
		known[other] = hasAllBatches(v, id, func(visit func(*batch.Header, []byte) error) error {
			return v.Batches(other, visit)
		})
	}
	return known[other]
}

// hasAllBatches reports whether the iterator each yields every batch of the entry id, with the same offset and checksum. A
// batch that cannot be read counts as missing. The markers that precede the entry's first record end none of its records,
// and are left out: a tail begins after those that the promotion has written again.
func hasAllBatches(v host.VaultWriter, id string, each func(func(*batch.Header, []byte) error) error) bool {
	missing := map[types.Offset]uint32{}
	err := v.Batches(id, func(h *batch.Header, _ []byte) error {
		if len(missing) > 0 || !h.IsControl() {
			missing[h.BaseOffset] = h.CRC
		}
		return nil
	})
	if err != nil {
		return false
	}
	_ = each(func(h *batch.Header, _ []byte) error { // after an error, the unread batches stay in missing
		checksum, isWanted := missing[h.BaseOffset]
		if len(missing) == 0 || isWanted && checksum != h.CRC {
			return errEnoughRead
		}
		delete(missing, h.BaseOffset)
		return nil
	})
	return len(missing) == 0
}
