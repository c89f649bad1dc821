package dirfiles

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"path"
	"path/filepath"
	"slices"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/types"
)

// The format is described in docs/internals/format/checkpoint-journal.md.
const (
	frameMagic      = "\xffTJ1"
	frameHeaderSize = 12
)

// TimelineFile is the name of a partition's timeline checkpoint.
const TimelineFile = "timeline-checkpoint"

// journaledFiles are the files of a partition that a journal may hold.
var journaledFiles = []string{epoch.CheckpointFile, TimelineFile}

// journalKey names a file in a partition's directory.
type journalKey struct{ partition, file string }

func journalKeyOf(dir, file string) journalKey { return journalKey{path.Base(dir), file} }

// journalRecord is the whole content of one file. Without a file name, it cancels the
// partition's earlier records. Records are immutable.
type journalRecord struct {
	journalKey
	content []byte
}

// journalState holds the latest record of each file.
type journalState map[journalKey]*journalRecord

func (s journalState) apply(records ...*journalRecord) {
	for _, r := range records {
		if r.file != "" {
			s[r.journalKey] = r
			continue
		}
		for _, file := range journaledFiles {
			delete(s, journalKey{r.partition, file})
		}
	}
}

func encodeFrame(records []*journalRecord) []byte {
	b := make([]byte, frameHeaderSize)
	copy(b, frameMagic)
	for _, r := range records {
		for _, field := range [][]byte{[]byte(r.partition), []byte(r.file), r.content} {
			b = append(binary.AppendUvarint(b, uint64(len(field))), field...)
		}
	}
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-frameHeaderSize))
	binary.BigEndian.PutUint32(b[4:], crc32.ChecksumIEEE(b[8:]))
	return b
}

// frameBody returns the body of the frame at the start of b, if it is intact.
func frameBody(b []byte) ([]byte, bool) {
	if len(b) < frameHeaderSize || !bytes.HasPrefix(b, []byte(frameMagic)) {
		return nil, false
	}
	end := frameHeaderSize + int64(binary.BigEndian.Uint32(b[8:]))
	if end > int64(len(b)) || crc32.ChecksumIEEE(b[8:end]) != binary.BigEndian.Uint32(b[4:]) {
		return nil, false
	}
	return b[frameHeaderSize:end], true
}

func containsFrame(b []byte) bool {
	for i := range b {
		if _, ok := frameBody(b[i:]); ok {
			return true
		}
	}
	return false
}

// applyFrame reports whether body consisted of valid records.
func (s journalState) applyFrame(body []byte) bool {
	for len(body) > 0 {
		var fields [3][]byte
		for i := range fields {
			size, n := binary.Uvarint(body)
			if n <= 0 || size > uint64(len(body)-n) {
				return false
			}
			fields[i], body = body[n:n+int(size)], body[n+int(size):]
		}
		key := journalKey{string(fields[0]), string(fields[1])}
		if !filepath.IsLocal(key.partition) || key.file != "" && !slices.Contains(journaledFiles, key.file) {
			return false
		}
		s.apply(&journalRecord{key, fields[2]})
	}
	return true
}

// parseJournal ignores a torn last frame. A crash can tear no other: the first frame is written
// atomically, and each frame is synced before the next is written.
func parseJournal(name string, b []byte) (journalState, error) {
	state := journalState{}
	for at := 0; ; {
		body, ok := frameBody(b[at:])
		if !ok && at > 0 && !containsFrame(b[at:]) {
			return state, nil
		}
		if !ok || !state.applyFrame(body) {
			return nil, &CorruptError{File: name, Pos: types.Position(at),
				Reason: "damaged journal: the latest leader epochs and timelines are unknown; see checkpoint-journal in docs/troubleshooting.md"}
		}
		at += frameHeaderSize + len(body)
	}
}
