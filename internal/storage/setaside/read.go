package setaside

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// readBytes is the size from which a read takes no further batch.
const readBytes = 1 << 20

// Reader reads the batches of one replica. It keeps no file open, and is for one goroutine.
type Reader struct {
	Replica
	fs       vfs.FS
	dir      string
	segments []log.SegmentFile
	// resumes are the places at which earlier reads have ended, sorted.
	resumes []place
}

// place is where the batches from an offset on begin in the segment that has it.
type place struct {
	offset   types.Offset
	position int64
}

// Open returns a reader for this node's replica of a partition that ends at an offset.
func (s *Store) Open(mirror string, key Key, partition int32, end types.Offset) (*Reader, error) {
	entries, _, err := s.entries(mirror, Filter{Keys: []Key{key}})
	for _, e := range entries {
		dir := filepath.Join(e.dir, replicaName(partition, end))
		var r storedReplica
		r, err = s.readReplica(dir)
		if err == nil {
			return &Reader{Replica: r.Replica, fs: s.fs, dir: dir, segments: r.Segments}, nil
		}
	}
	return nil, cmp.Or(err, history.ErrNotHeld)
}

// Read returns whole batches from the one that has an offset or follows it, in new memory. The caller checks their checksums.
func (r *Reader) Read(from types.Offset) ([]byte, error) {
	for _, segment := range r.segments {
		if segment.End <= from {
			continue
		}
		raw, err := r.readSegment(segment, from)
		if err != nil {
			return nil, fmt.Errorf("%s, segment %d: %w", r.dir, segment.Base, err)
		}
		if len(raw) > 0 {
			return raw, nil
		}
	}
	return nil, nil
}

func (r *Reader) readSegment(segment log.SegmentFile, from types.Offset) ([]byte, error) {
	file, err := r.fs.Open(filepath.Join(r.dir, log.FileName(segment.Base, ".log")))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	end := r.placeBefore(segment, from)
	first := end.position
	var header [batch.HeaderSize]byte
	for end.position < segment.Size && end.position-first < readBytes {
		if _, err := file.ReadAt(header[:], end.position); err != nil {
			return nil, err
		}
		h, err := batch.ParseHeader(header[:])
		if err != nil {
			return nil, err
		}
		end = place{offset: h.NextOffset(), position: end.position + int64(h.Size())}
		if h.NextOffset() <= from {
			first = end.position
		}
	}
	if end.position > segment.Size {
		return nil, log.ErrDamaged
	}
	if i, known := r.search(end.offset); !known && end.offset < segment.End {
		r.resumes = slices.Insert(r.resumes, i, end)
	}
	raw := make([]byte, end.position-first)
	if len(raw) > 0 {
		_, err = file.ReadAt(raw, first)
	}
	return raw, err
}

func (r *Reader) search(offset types.Offset) (int, bool) {
	return slices.BinarySearchFunc(r.resumes, offset, func(p place, o types.Offset) int { return cmp.Compare(p.offset, o) })
}

// placeBefore returns the last known place in a segment that is not after an offset.
func (r *Reader) placeBefore(segment log.SegmentFile, offset types.Offset) place {
	if i, _ := r.search(offset + 1); i > 0 && r.resumes[i-1].offset > segment.Base {
		return r.resumes[i-1]
	}
	return place{offset: segment.Base}
}
