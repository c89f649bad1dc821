package history

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// Originals reads a replica's committed batches forwards, each from the oldest segment that has it. That is the
// batch before compaction, as far as the history reaches.
type Originals struct {
	store *Store
	id    meta.PartitionID
	// segments are sorted by age, and end where their records stop being valid. They are listed on first use.
	segments []log.PastSegment
	listed   bool

	// file is the open segment, which serves the offsets from start to end.
	file       vfs.File
	in         *bufio.Reader
	start, end types.Offset
	// header and raw are the last batch that was read.
	header batch.Header
	raw    []byte
}

// Originals returns a reader for a local replica, which may have no history. The caller closes it.
func (s *Store) Originals(id meta.PartitionID) *Originals { return &Originals{store: s, id: id} }

func (o *Originals) list() {
	s := o.store
	s.Record() // a truncation must be known before it can be avoided
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replicasMu.Lock()
	r := s.replicas[o.id]
	s.replicasMu.Unlock()
	if r == nil || r.info.Since == 0 || r.info.Purging {
		return
	}
	r.mu.Lock()
	open := r.open
	r.mu.Unlock()
	var present log.Version
	if open.Log != nil {
		present = open.Version() // first, so that a concurrent removal is seen twice instead of never
	}
	for _, removal := range s.removals.of(o.id) {
		if removal.at < r.info.Since { // the truncations of its time are forgotten
			continue
		}
		valid := removal.High
		for _, t := range r.info.Truncations {
			if t.At >= removal.dated {
				valid = min(valid, t.Offset)
			}
		}
		o.add(removal.Version, valid)
	}
	o.add(present, present.High)
}

func (o *Originals) add(v log.Version, valid types.Offset) {
	for _, segment := range v.Segments {
		segment.End = min(segment.End, valid)
		if segment.Base < segment.End {
			o.segments = append(o.segments, log.PastSegment{Dir: v.Dir, SegmentFile: segment})
		}
	}
}

// From returns the first batch that begins at an offset or later, or nil. The offsets must not decrease from call
// to call, and the batch is valid until the next. What cannot be read is logged and skipped.
func (o *Originals) From(at types.Offset) (*batch.Header, []byte) {
	if !o.listed {
		o.listed = true
		o.list()
	}
	for o.raw == nil || o.header.BaseOffset < at {
		var err error
		if at < o.end && o.file != nil {
			err = o.read(at)
		} else if segment, found := o.choose(max(at, o.end)); found {
			o.start = o.end
			err = o.open(segment)
		} else {
			return nil, nil
		}
		if err == nil {
			continue
		}
		o.Close()
		if !errors.Is(err, io.EOF) {
			o.store.o.Logger.Warn("cannot read records from the history", "partition", partitionKey(o.id), "err", err)
		}
	}
	return &o.header, o.raw
}

// choose returns the oldest segment with an offset, or else the next one. It ends where an older one begins.
func (o *Originals) choose(at types.Offset) (best log.PastSegment, found bool) {
	older := types.Offset(math.MaxInt64)
	for _, segment := range o.segments {
		if segment.End <= at || segment.Base >= older {
			continue
		}
		best, found = segment, true
		best.End = min(best.End, older)
		older = segment.Base
		if segment.Base <= at {
			break
		}
	}
	return best, found
}

func (o *Originals) open(segment log.PastSegment) error {
	o.Close()
	o.end = segment.End
	file, err := o.store.o.FS.Open(filepath.Join(segment.Dir, log.FileName(segment.Base, ".log")))
	if err != nil {
		return err
	}
	o.file, o.in = file, bufio.NewReaderSize(io.NewSectionReader(file, 0, segment.Size), 256<<10)
	return nil
}

// read skips a batch below an offset, and returns io.EOF after the open segment's last valid batch.
func (o *Originals) read(at types.Offset) error {
	head, err := o.in.Peek(batch.HeaderSize)
	if err != nil {
		return err
	}
	h, err := batch.ParseHeader(head)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", o.file.Name(), err)
	case h.NextOffset() > o.end:
		return io.EOF
	case h.BaseOffset < max(at, o.start):
		_, err = o.in.Discard(h.Size())
		return err
	}
	o.header, o.raw = h, make([]byte, h.Size())
	if _, err := io.ReadFull(o.in, o.raw); err != nil {
		return fmt.Errorf("%s: %w", o.file.Name(), err)
	}
	return batch.VerifyCRC(o.raw)
}

// Close releases the open segment.
func (o *Originals) Close() {
	if o.file != nil {
		_ = o.file.Close() // it was only read
	}
	o.file, o.raw = nil, nil
}
