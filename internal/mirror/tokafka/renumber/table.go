package renumber

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"path/filepath"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// blockBytes is how much of a table stays in memory.
const blockBytes = 4 << 10

// Point is one position in both logs.
type Point struct{ Local, Kafka types.Offset }

// Table maps the local offsets of verified records to Kafka's. Its file is a sequence of checksummed blocks,
// and whatever follows a damaged block is ignored. docs/internals/format/log-dir.md has the format.
type Table struct {
	// ReadOnly keeps all changes in memory.
	ReadOnly bool

	fs   vfs.FS
	path string
	// End follows the last record, and stored the last one in the file.
	End, stored, origin Point
	// size is the length of the valid blocks, and synced that of the durable ones.
	size, synced int64
	// runs holds pairs of varints for the records beyond stored: offsets left out, and records that follow.
	// gap and count are the last pair, which can still grow.
	runs       []byte
	gap, count uint64
}

type blockHeader struct {
	From, To Point
	Length   uint32
}

// OpenTable reads a table that begins at origin. A missing file is an empty table.
func OpenTable(fsys vfs.FS, path string, origin Point) (*Table, error) {
	t := &Table{fs: fsys, path: path, origin: origin, stored: origin}
	var err error
	t.size, err = t.eachBlock(func(h blockHeader, _ []byte) error {
		t.stored = h.To
		return nil
	})
	t.End = t.stored
	return t, err
}

// eachBlock visits the file's valid blocks, and returns their size.
func (t *Table) eachBlock(visit func(h blockHeader, compressed []byte) error) (size int64, err error) {
	f, err := t.fs.Open(t.path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	in := bufio.NewReaderSize(io.NewSectionReader(f, 0, math.MaxInt64), 16*blockBytes)
	for at := t.origin; ; {
		raw, err := in.Peek(2 * blockBytes)
		if err != nil && !errors.Is(err, io.EOF) {
			return size, err
		}
		var h blockHeader
		start, short := binary.Decode(raw, binary.BigEndian, &h)
		end := start + int(h.Length)
		fits := short == nil && h.From == at && end+crc32.Size <= len(raw)
		if !fits || crc32.ChecksumIEEE(raw[:end]) != binary.BigEndian.Uint32(raw[end:]) {
			return size, nil
		}
		if err := visit(h, raw[start:end]); err != nil {
			return size, err
		}
		n, _ := in.Discard(end + crc32.Size) // it is buffered
		at, size = h.To, size+int64(n)
	}
}

// add notes that Kafka's next record is the one at a local offset.
func (t *Table) add(local types.Offset) error {
	if len(t.runs) >= blockBytes {
		if err := t.store(); err != nil {
			return err
		}
	}
	if local > t.End.Local {
		t.runs, t.gap, t.count = t.unstored(), uint64(local-t.End.Local), 0
	}
	t.count++
	t.End = Point{local + 1, t.End.Kafka + 1}
	return nil
}

func (t *Table) unstored() []byte {
	return binary.AppendUvarint(binary.AppendUvarint(t.runs, t.gap), t.count)
}

// store appends a block with the records that are only in memory.
func (t *Table) store() error {
	if t.End == t.stored || t.ReadOnly {
		return nil
	}
	var body bytes.Buffer
	z, _ := flate.NewWriter(&body, flate.BestSpeed) // the level is valid
	_, err := z.Write(t.unstored())
	if err := cmp.Or(err, z.Close(), t.fs.MkdirAll(filepath.Dir(t.path))); err != nil {
		return err
	}
	block, _ := binary.Append(nil, binary.BigEndian, blockHeader{t.stored, t.End, uint32(body.Len())}) // it has a fixed size
	block = append(block, body.Bytes()...)
	block = binary.BigEndian.AppendUint32(block, crc32.ChecksumIEEE(block))
	f, err := t.fs.OpenReadWrite(t.path)
	if err != nil {
		return err
	}
	size := t.size + int64(len(block))
	_, err = f.WriteAt(block, t.size)
	if err := cmp.Or(err, f.Truncate(size), f.Close()); err != nil {
		return err
	}
	t.size, t.stored, t.runs, t.gap, t.count = size, t.End, nil, 0, 0
	return nil
}

// Sync makes the whole table durable.
func (t *Table) Sync() error {
	if err := t.store(); err != nil || t.synced == t.size {
		return err
	}
	dir := filepath.Dir(t.path)
	err := vfs.SyncPaths(t.fs, []string{t.path}, []string{dir, filepath.Dir(dir), filepath.Dir(filepath.Dir(dir))})
	if err == nil {
		t.synced = t.size
	}
	return err
}

// reset forgets every record.
func (t *Table) reset() error {
	*t = Table{ReadOnly: t.ReadOnly, fs: t.fs, path: t.path, origin: t.origin, stored: t.origin, End: t.origin}
	if t.ReadOnly {
		return nil
	}
	return t.fs.RemoveAll(t.path)
}

// Translate returns, for each local position, Kafka's offset of the first record at or above it.
func (t *Table) Translate(positions []types.Offset) ([]types.Offset, error) {
	out, missing := make([]types.Offset, len(positions)), 0
	for i, p := range positions {
		switch {
		case p <= t.origin.Local:
			out[i] = t.origin.Kafka
		case p >= t.stored.Local:
			out[i] = locate(bytes.NewReader(t.unstored()), t.stored, p)
		default:
			missing++
		}
	}
	if missing == 0 {
		return out, nil
	}
	size, err := t.eachBlock(func(h blockHeader, compressed []byte) error {
		for i, p := range positions {
			if p < h.From.Local || p >= h.To.Local {
				continue
			}
			runs, err := io.ReadAll(flate.NewReader(bytes.NewReader(compressed)))
			if err != nil {
				return err
			}
			out[i] = locate(bytes.NewReader(runs), h.From, p)
		}
		return nil
	})
	if err == nil && size < t.size { // the next verification writes it again
		err = errors.Join(fmt.Errorf("the offset table %s is damaged at byte %d", t.path, size), t.reset())
	}
	return out, err
}

// locate follows runs from a point to a local position.
func locate(runs *bytes.Reader, at Point, position types.Offset) types.Offset {
	for runs.Len() > 0 && at.Local < position {
		gap, _ := binary.ReadUvarint(runs) // a checksum covers them
		count, _ := binary.ReadUvarint(runs)
		at.Local += types.Offset(gap)
		passed := max(0, min(types.Offset(count), position-at.Local))
		at = Point{at.Local + passed, at.Kafka + passed}
	}
	return at.Kafka
}
