package offsetlog

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

const (
	// checkpointVersion must change with the fields of txnhistory.History.
	checkpointVersion  = 1
	maxCheckpointBytes = 1 << 30
)

// A checkpoint is a header line, the history in gob encoding, and a CRC-32 of both.
func checkpointHeader(generation string) []byte {
	return fmt.Appendf(nil, "tidemark transaction history %d %s\n", checkpointVersion, generation)
}

// checkpoint saves the history unless its newest sample is the one saved last, and returns
// the time of the newest sample on disk.
func (r *Reader) checkpoint(saved types.Millis) types.Millis {
	r.mu.Lock()
	newest := r.history.Samples.Newest()
	if newest == saved || r.o.FS == nil {
		r.mu.Unlock()
		return saved
	}
	buf := bytes.NewBuffer(checkpointHeader(r.o.Generation))
	err := gob.NewEncoder(buf).Encode(&r.history)
	r.mu.Unlock()
	if err == nil {
		err = r.o.FS.MkdirAll(filepath.Dir(r.o.File))
	}
	if err == nil {
		err = vfs.WriteAtomic(r.o.FS, r.o.File, binary.BigEndian.AppendUint32(buf.Bytes(), crc32.ChecksumIEEE(buf.Bytes())))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.checkpointErr = err; err != nil {
		return saved
	}
	return newest
}

// readCheckpoint returns an empty history if the file is missing, damaged, or of another
// version or mirror generation. Only damage is an error.
func readCheckpoint(fsys vfs.FS, file, generation string) (txnhistory.History, error) {
	var h txnhistory.History
	raw, err := vfs.ReadFile(fsys, file, maxCheckpointBytes)
	switch n := len(raw) - crc32.Size; {
	case errors.Is(err, fs.ErrNotExist):
		return h, nil
	case err != nil:
		return h, err
	case n < 0 || crc32.ChecksumIEEE(raw[:n]) != binary.BigEndian.Uint32(raw[n:]):
		return h, fmt.Errorf("%s: checksum mismatch", file)
	}
	if body, ours := bytes.CutPrefix(raw, checkpointHeader(generation)); ours {
		if err := gob.NewDecoder(bytes.NewReader(body)).Decode(&h); err != nil {
			return txnhistory.History{}, fmt.Errorf("%s: %w", file, err)
		}
	}
	return h, nil
}
