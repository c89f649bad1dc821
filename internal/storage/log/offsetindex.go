package log

import (
	"encoding/binary"
	"io"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// An .index file is a sorted list of entries of 8 bytes: the last offset of a
// batch relative to the segment's base, and the position of that batch's first
// byte (docs/internals/format/index.md). It is sparse: one entry per
// index.interval.bytes of data.
const indexEntrySize = 8

type indexEntry struct {
	rel int32 // last offset of the batch - base offset of the segment
	pos int32 // where the batch begins
}

func (e indexEntry) appendTo(b []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, uint32(e.rel)), uint32(e.pos))
}

func (indexEntry) decode(b []byte) indexEntry  { return decodeIndexEntry(b) }
func (indexEntry) layout() (string, int)       { return indexSuffix, indexEntrySize }
func (indexEntry) handle(s *segment) *lazyFile { return &s.index }

func decodeIndexEntry(b []byte) indexEntry {
	return indexEntry{int32(binary.BigEndian.Uint32(b)), int32(binary.BigEndian.Uint32(b[4:]))}
}

// decodeIndex reads entries up to the first that doesn't rise: what Kafka's
// preallocation or a crash left behind them is not part of the index. whole
// says whether all of b was entries.
func decodeIndex(b []byte, size int64) (entries []indexEntry, whole bool) {
	whole = len(b)%indexEntrySize == 0
	for ; len(b) >= indexEntrySize; b = b[indexEntrySize:] {
		e := decodeIndexEntry(b)
		if n := len(entries); e.rel < 0 || e.pos < 0 || int64(e.pos) >= size ||
			(n > 0 && (e.rel <= entries[n-1].rel || e.pos <= entries[n-1].pos)) || (e == indexEntry{} && size > 0 && n > 0) {
			return entries, false
		}
		entries = append(entries, e)
	}
	return entries, whole
}

func cmpInt(a, b int64) int {
	switch {
	case a < b:
		return -1
	case a > b:
		return 1
	}
	return 0
}

// readFull reads len(b) bytes at off or fails with io.ErrUnexpectedEOF.
func readFull(f vfs.File, b []byte, off int64) error {
	n, err := f.ReadAt(b, off)
	if n == len(b) {
		return nil
	}
	if err == nil || err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// relative gives o as an offset within a segment; false if it doesn't fit 31 bits.
func relative(o, base types.Offset) (int32, bool) {
	d := o - base
	return int32(d), d >= 0 && d <= 1<<31-1
}
