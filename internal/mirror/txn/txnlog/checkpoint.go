package txnlog

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"tidemark/internal/storage/vfs"
)

const (
	maxCheckpointBytes = 1 << 30
	headerPrefix       = "tidemark source producers "
	snapshotVersion    = 1
	journalVersion     = 2
)

var errChecksum = errors.New("checksum mismatch")

// Checkpoint is the file in which a reader keeps its state: a header line, and a frame for each
// save. See docs/internals/format/log-dir.md.
type Checkpoint struct {
	FS   vfs.FS
	File string
	// Generation names the source and the mirror generation. A file of another one is ignored.
	Generation string
}

func (c Checkpoint) header(version int) []byte {
	return fmt.Appendf(nil, "%s%d %s\n", headerPrefix, version, c.Generation)
}

// savedFile describes the checkpoint as it was last read or written.
type savedFile struct {
	// size is 0 if nothing may be appended.
	size int
	// logEnd and compactions are those of the table at that time.
	logEnd, compactions int
}

// frameHead precedes the entries of a frame.
type frameHead struct {
	progress
	// IDs lets a load allocate its indexes once.
	IDs int
}

// Load restores the state of a new reader. A missing file is not an error. After a damaged frame,
// it returns an error and the reader continues from the frames before it.
func (r *Reader) Load(c Checkpoint) error {
	raw, err := vfs.ReadFile(c.FS, c.File, maxCheckpointBytes)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch journal, snapshot := c.header(journalVersion), c.header(snapshotVersion); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case bytes.HasPrefix(raw, journal):
		err = r.loadJournal(raw, len(journal))
	case bytes.HasPrefix(raw, snapshot):
		err = r.loadSnapshot(raw, len(snapshot))
	case !bytes.HasPrefix(raw, []byte(headerPrefix)):
		err = errors.New("the header is damaged")
	}
	if r.Positions == nil {
		r.Positions = map[int32]position{}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", c.File, err)
	}
	return nil
}

// loadJournal reads a version 2 file, whose buffer becomes the table's log. The caller holds mu.
func (r *Reader) loadJournal(raw []byte, at int) (damage error) {
	var lastHead []byte
	log := raw[:0]
	for at < len(raw) {
		frame := kbin.Reader{Src: raw[at:]}
		head, entries, sum := frame.Bytes(), frame.Bytes(), frame.Uint32()
		end := len(raw) - len(frame.Src)
		if !frame.Ok() || len(head) == 0 {
			break // a crash has interrupted the last save
		}
		if sum != crc32.ChecksumIEEE(raw[at:end-crc32.Size]) {
			damage = fmt.Errorf("%w at byte %d", errChecksum, at)
			break
		}
		lastHead = append(lastHead[:0], head...)
		log, at = append(log, entries...), end
	}
	if lastHead == nil {
		return errChecksum
	}
	var head frameHead
	if err := json.Unmarshal(lastHead, &head); err != nil {
		return err
	}
	ids := newTable(min(max(head.IDs, 0), maxIDs))
	if err := ids.load(log); err != nil {
		return err
	}
	r.progress, r.ids = head.progress, ids
	if at == len(raw) {
		r.file = savedFile{size: at, logEnd: len(log)}
	}
	return damage
}

// Unsaved reports whether a Save would change the checkpoint, and whether an instance has started since the last.
func (r *Reader) Unsaved() (changed, started bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed, r.started
}

// Save makes the state durable. It does not block lookups, and must not run concurrently with Poll.
func (r *Reader) Save(c Checkpoint) error {
	r.saving.Lock()
	defer r.saving.Unlock()
	size, err := r.write(c)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.file.size = 0
		return err
	}
	r.file = savedFile{size: size, logEnd: len(r.ids.log), compactions: r.ids.compactions}
	r.changed, r.started = false, false
	return nil
}

// write appends the changes, or replaces a file that is largely outdated. It returns where the next frame belongs.
func (r *Reader) write(c Checkpoint) (size int, err error) {
	head, err := json.Marshal(frameHead{r.progress, len(r.ids.byID)})
	if err != nil {
		return 0, err
	}
	continues := r.file.size > 0 && r.file.compactions == r.ids.compactions
	headBytes := r.file.size - r.file.logEnd
	if continues && headBytes < max(r.ids.liveBytes/2, minGarbage) {
		frame := appendFrame(nil, head, r.ids.log[r.file.logEnd:])
		return r.file.size + len(frame), c.extend(int64(r.file.size), frame)
	}
	raw := appendFrame(c.header(journalVersion), head, r.ids.log)
	return len(raw), c.replace(raw)
}

func appendFrame(to, head, entries []byte) []byte {
	const lengthsAndSum = 12
	start := len(to)
	to = slices.Grow(to, len(head)+len(entries)+lengthsAndSum)
	to = kbin.AppendBytes(kbin.AppendBytes(to, head), entries)
	return binary.BigEndian.AppendUint32(to, crc32.ChecksumIEEE(to[start:]))
}

func (c Checkpoint) replace(raw []byte) error {
	if err := c.FS.MkdirAll(filepath.Dir(c.File)); err != nil {
		return err
	}
	return vfs.WriteAtomic(c.FS, c.File, raw)
}

// extend appends a frame to a file of the given size.
func (c Checkpoint) extend(size int64, frame []byte) (err error) {
	f, err := c.FS.OpenReadWrite(c.File)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	found, err := f.Size()
	if err != nil {
		return err
	}
	if found != size {
		return fmt.Errorf("%s has %d bytes instead of %d", c.File, found, size)
	}
	if _, err := f.WriteAt(frame, size); err != nil {
		return err
	}
	return f.SyncData()
}
