package log

import (
	"encoding/binary"

	"tidemark/internal/core/types"
)

// A .timeindex file is a sorted list of entries of 12 bytes: the largest
// timestamp of the segment so far and the last offset of the batch that carries
// it, relative to the segment's base (docs/internals/format/index.md). Timestamps rise
// strictly; the last entry of a sealed segment is the segment's largest.
const timeEntrySize = 12

type timeEntry struct {
	ts  types.Millis
	rel int32
}

func (e timeEntry) appendTo(b []byte) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, uint64(e.ts)), uint32(e.rel))
}

func (timeEntry) decode(b []byte) timeEntry   { return decodeTimeEntry(b) }
func (timeEntry) layout() (string, int)       { return timeSuffix, timeEntrySize }
func (timeEntry) handle(s *segment) *lazyFile { return &s.times }

func decodeTimeEntry(b []byte) timeEntry {
	return timeEntry{types.Millis(binary.BigEndian.Uint64(b)), int32(binary.BigEndian.Uint32(b[8:]))}
}

// decodeTimes reads entries up to the first that doesn't rise or lies at or
// beyond the segment's end (KAFKA-10207: zero padding and entries past a cut).
func decodeTimes(b []byte, relEnd int64) (entries []timeEntry, whole bool) {
	whole = len(b)%timeEntrySize == 0
	for ; len(b) >= timeEntrySize; b = b[timeEntrySize:] {
		e := decodeTimeEntry(b)
		n := len(entries)
		if e.rel < 0 || int64(e.rel) >= relEnd || (n > 0 && (e.ts <= entries[n-1].ts || e.rel < entries[n-1].rel)) || e.ts < 0 {
			return entries, false
		}
		entries = append(entries, e)
	}
	return entries, whole
}
