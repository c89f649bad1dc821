package stoppedkafka

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sort"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

const (
	indexEntryBytes = 8
	readAheadBytes  = 64 << 10
	// lengthAt and magicAt are the same in all message formats.
	lengthAt, magicAt = 8, 16
)

var (
	// errInvalid is for bytes that Kafka's recovery would discard.
	errInvalid   = errors.New("no valid batch")
	errOldFormat = errors.New("a damaged message in a format from before Kafka 0.11")
	errStop      = errors.New("the walk has reached its end")
)

// place is where a batch begins.
type place struct {
	segment  types.Offset
	position int64
}

type visitor func(h *batch.Header, raw []byte, at place) error

// Batches visits the batches that have offsets from one on and below another. raw is valid until the next one.
// A message in a format from before Kafka 0.11 is converted as a mirror converts it; see IsConverted.
func (l *Log) Batches(from, to types.Offset, visit func(h *batch.Header, raw []byte) error) error {
	return l.walk(from, to, func(h *batch.Header, raw []byte, _ place) error { return visit(h, raw) })
}

func (l *Log) walk(from, to types.Offset, visit visitor) error {
	within := func(h *batch.Header, raw []byte, at place) error {
		if h.BaseOffset >= to {
			return errStop
		}
		if h.NextOffset() <= from {
			return nil
		}
		return visit(h, raw, at)
	}
	first, isBase := slices.BinarySearch(l.bases, from)
	if !isBase {
		first = max(0, first-1)
	}
	for _, base := range l.bases[first:] {
		if base >= to {
			break
		}
		if err := l.walkSegment(base, from, within); errors.Is(err, errStop) {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}

// walkSegment visits a segment's batches, beginning shortly before an offset.
func (l *Log) walkSegment(base, near types.Offset, visit visitor) error {
	file, err := l.broker.fs.Open(l.file(base, logSuffix))
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return err
	}
	position, err := l.seek(file, size, base, near)
	if err != nil {
		return err
	}
	r := newReader(file, position, size)
	for r.left > 0 {
		at := place{segment: base, position: size - r.left}
		h, raw, err := r.next()
		switch {
		case errors.Is(err, errInvalid) && base == l.activeBase() && !l.dir.clean:
			return nil
		case errors.Is(err, errInvalid), errors.Is(err, errOldFormat):
			return l.unreadable(fmt.Errorf("segment %d at byte %d: %w", base, at.position, err))
		case err != nil:
			return err
		}
		if err := visit(&h, raw, at); err != nil {
			return err
		}
	}
	return nil
}

// seek returns the position of a batch at or before an offset. A crash can leave any index, so its entry is checked.
func (l *Log) seek(segment vfs.File, size int64, base, offset types.Offset) (int64, error) {
	index, err := l.broker.fs.Open(l.file(base, indexSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer index.Close()
	indexSize, err := index.Size()
	if err != nil {
		return 0, err
	}
	entry := func(n int) (types.Offset, int64) {
		var b [indexEntryBytes]byte
		if _, failed := index.ReadAt(b[:], int64(n)*indexEntryBytes); failed != nil {
			err = failed
		}
		return base + types.Offset(binary.BigEndian.Uint32(b[:])), int64(binary.BigEndian.Uint32(b[4:]))
	}
	usable := sort.Search(int(indexSize/indexEntryBytes), func(n int) bool {
		indexed, position := entry(n)
		return position == 0 || position >= size || indexed > offset // the unused entries are zero
	})
	if usable == 0 {
		return 0, err
	}
	indexed, position := entry(usable - 1)
	h, _, invalid := newReader(segment, position, size).next()
	if invalid != nil || h.BaseOffset < base || h.BaseOffset > indexed {
		return 0, err
	}
	return position, err
}

// reader yields the batches of a segment whose checksums are right.
type reader struct {
	in   *bufio.Reader
	left int64
	raw  []byte
}

func newReader(file io.ReaderAt, position, size int64) *reader {
	left := size - position
	buffer := max(batch.HeaderSize, min(left, readAheadBytes))
	return &reader{in: bufio.NewReaderSize(io.NewSectionReader(file, position, left), int(buffer)), left: left}
}

func (r *reader) next() (h batch.Header, raw []byte, err error) {
	head, err := r.in.Peek(int(min(r.left, batch.HeaderSize)))
	if err != nil {
		return h, nil, err
	}
	if isOldFormat(head) {
		return r.nextMessage(batch.Overhead + int64(binary.BigEndian.Uint32(head[lengthAt:])))
	}
	if h, err = batch.ParseHeader(head); err != nil || int64(h.Size()) > r.left {
		return h, nil, errInvalid
	}
	r.raw = slices.Grow(r.raw[:0], h.Size())[:h.Size()]
	if _, err := io.ReadFull(r.in, r.raw); err != nil {
		return h, nil, err
	}
	if batch.VerifyCRC(r.raw) != nil {
		return h, nil, errInvalid
	}
	r.left -= int64(h.Size())
	return h, r.raw, nil
}

// nextMessage reads a message of format v0 or v1 as a batch.
func (r *reader) nextMessage(size int64) (h batch.Header, raw []byte, err error) {
	if size > r.left {
		return h, nil, errOldFormat
	}
	r.raw = slices.Grow(r.raw[:0], int(size))[:size]
	if _, err := io.ReadFull(r.in, r.raw); err != nil {
		return h, nil, err
	}
	raw, _, err = batch.ConvertLegacy(r.raw, types.NoLeaderEpoch)
	if err == nil {
		h, err = batch.ParseHeader(raw)
	}
	if err != nil {
		return h, nil, errOldFormat
	}
	r.left -= size
	h.PartitionLeaderEpoch = types.NoLeaderEpoch
	return h, raw, nil
}

// IsConverted reports whether a visited batch stands for a message of format v0 or v1. Those have no leader epoch.
func IsConverted(h *batch.Header) bool { return h.PartitionLeaderEpoch == types.NoLeaderEpoch }

// isOldFormat tells a message that Kafka would keep from the zeros that a crash leaves.
func isOldFormat(head []byte) bool {
	return len(head) > magicAt && head[magicAt] < 2 && binary.BigEndian.Uint32(head[lengthAt:]) > 0
}
