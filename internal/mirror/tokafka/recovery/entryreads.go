package recovery

import (
	"errors"
	"maps"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// entryReads caches the results of isIn, by the ids of both entries. Entries never change, and surveys do not overlap.
type entryReads map[[2]string]bool

var errEnoughRead = errors.New("enough has been read")

// keepOnly forgets the entries that have been purged.
func (reads entryReads) keepOnly(entries []vault.Entry) {
	isHeld := map[string]bool{}
	for _, e := range entries {
		isHeld[e.ID] = true
	}
	maps.DeleteFunc(reads, func(ids [2]string, _ bool) bool { return !isHeld[ids[0]] })
}

// isIn reports whether every batch of the entry id is also in the entry other.
func (reads entryReads) isIn(v host.VaultWriter, id, other string) bool {
	ids := [2]string{id, other}
	if _, found := reads[ids]; !found {
		reads[ids] = hasAllBatches(v, id, func(visit func(*batch.Header, []byte) error) error {
			return v.Batches(other, visit)
		})
	}
	return reads[ids]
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
