package delivery

import (
	"encoding/binary"
	"iter"
	"math"
	"slices"

	"tidemark/internal/core/types"
)

// The stored form is a list of runs from the start offset on. Each is a length (unsigned varint)
// and a byte: 0 for finished records, or one more than the delivery count of available ones.
// Acquisitions are not stored. See docs/internals/format/share-state.md.
const storedFinished = 0

func (st status) stored() byte {
	switch st.state {
	case finished:
		return storedFinished
	case acquired:
		return byte(st.count)
	}
	return byte(st.count + 1)
}

// Encode returns the stored form of the state above the start offset.
func (p *Partition) Encode() string {
	const neverDelivered = 1
	var out []byte
	length := types.Offset(0)
	for i, s := range p.spans {
		length += s.last - s.first + 1
		code, isLast := s.stored(), i == len(p.spans)-1
		if isLast && code == neverDelivered || !isLast && p.spans[i+1].stored() == code {
			continue
		}
		out, length = append(binary.AppendUvarint(out, uint64(length)), code), 0
	}
	return string(out)
}

// decode walks a stored form. It stops at bytes that it cannot read, so their records are delivered again.
func decode(start types.Offset, stored string) iter.Seq[span] {
	return func(yield func(span) bool) {
		for rest := []byte(stored); ; {
			length, n := binary.Uvarint(rest)
			if n <= 0 || n == len(rest) || length == 0 || start < 0 || length > uint64(math.MaxInt64-start) {
				return
			}
			s := span{first: start, last: start + types.Offset(length) - 1, status: status{count: int16(rest[n]) - 1}}
			if rest[n] == storedFinished {
				s.status = status{state: finished}
			}
			if !yield(s) {
				return
			}
			start, rest = s.last+1, rest[n+1:]
		}
	}
}

// Load returns the partition with a start offset and the result of Encode.
func Load(start types.Offset, stored string) *Partition {
	p := &Partition{start: start, spans: slices.Collect(decode(start, stored))}
	p.normalize()
	return p
}

// Summarize returns the offset at which a stored form ends, and how many of its offsets are finished.
func Summarize(start types.Offset, stored string) (end types.Offset, done int64) {
	end = start
	for s := range decode(start, stored) {
		end = s.last + 1
		if s.state == finished {
			done += int64(s.last - s.first + 1)
		}
	}
	return end, done
}
