package txnlog

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"path/filepath"

	"tidemark/internal/vfs"
)

const maxCheckpointBytes = 1 << 30

// Checkpoint is the file in which a reader keeps its state: a header line, the state as JSON,
// and a CRC-32 of both.
type Checkpoint struct {
	FS   vfs.FS
	File string
	// Generation names the source and the mirror generation. A file of another one is ignored.
	Generation string
}

func (c Checkpoint) header() []byte {
	return fmt.Appendf(nil, "tidemark source producers 1 %s\n", c.Generation)
}

// Load restores the state of a new reader. A missing file is not an error.
func (r *Reader) Load(c Checkpoint) error {
	raw, err := vfs.ReadFile(c.FS, c.File, maxCheckpointBytes)
	n := len(raw) - crc32.Size
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case n < 0 || crc32.ChecksumIEEE(raw[:n]) != binary.BigEndian.Uint32(raw[n:]):
		return fmt.Errorf("%s: checksum mismatch", c.File)
	}
	body, ours := bytes.CutPrefix(raw[:n], c.header())
	if !ours {
		return nil
	}
	loaded := NewReader(nil, nil).state
	if err := json.Unmarshal(body, &loaded); err != nil {
		return fmt.Errorf("%s: %w", c.File, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state = loaded
	return nil
}

// Unsaved reports whether anything has changed since the last Save, and whether an instance has started.
func (r *Reader) Unsaved() (changed, started bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed, r.started
}

// Save writes the state.
func (r *Reader) Save(c Checkpoint) error {
	r.mu.Lock()
	s := r.state
	s.Positions, s.Instances = maps.Clone(s.Positions), maps.Clone(s.Instances)
	r.mu.Unlock()
	body, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := c.FS.MkdirAll(filepath.Dir(c.File)); err != nil {
		return err
	}
	raw := append(c.header(), body...)
	if err := vfs.WriteAtomic(c.FS, c.File, binary.BigEndian.AppendUint32(raw, crc32.ChecksumIEEE(raw))); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.changed, r.started = false, false
	return nil
}
