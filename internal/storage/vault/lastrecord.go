package vault

import (
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// LastCommitted returns an entry's last batch that consumers of committed records read, or nil. It reads only the headers and
// markers of the last files.
func (v *Vault) LastCommitted(id string) (raw []byte, err error) {
	e, err := v.Show(id)
	if err != nil {
		return nil, err
	}
	commits := map[types.ProducerID]bool{} // by the marker that follows
	for i := len(e.Files) - 1; i >= 0 && raw == nil && err == nil; i-- {
		err = v.withFile(&e, &e.Files[i], func(_ *FileEntry, f vfs.File, size int64) (err error) {
			raw, err = lastCommittedIn(f, size, commits)
			return err
		})
	}
	return raw, err
}

func lastCommittedIn(f vfs.File, size int64, commits map[types.ProducerID]bool) ([]byte, error) {
	var headers []batch.Header
	var end int64
	_, err := walkHeaders(f, 0, size, func(h *batch.Header) { headers, end = append(headers, *h), end+int64(h.Size()) })
	if err != nil {
		return nil, err
	}
	for _, h := range slices.Backward(headers) {
		end -= int64(h.Size())
		if h.RecordsCount == 0 || h.IsTransactional() && !h.IsControl() && !commits[h.ProducerID] {
			continue
		}
		raw := make([]byte, h.Size())
		if _, err := f.ReadAt(raw, end); err != nil {
			return nil, err
		}
		if !h.IsControl() {
			return raw, nil
		}
		marker, err := batch.ParseMarker(raw)
		if err != nil {
			return nil, err
		}
		commits[h.ProducerID] = marker.Kind == batch.Commit
	}
	return nil, nil
}
