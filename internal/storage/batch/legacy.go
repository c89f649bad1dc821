package batch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"

	"tidemark/internal/core/types"
)

// A message in format v0 or v1 is laid out as
//
//	offset(8) length(4) crc(4) magic(1) attributes(1) [timestamp(8), v1 only] key value
//
// so its offset, length and magic are where a v2 batch has them. A compressed
// message is a wrapper: its value holds inner messages and its offset is their last.
const (
	posLegacyCRC        = 12
	posLegacyAttributes = 17
	legacyMinSize       = 26
)

// Range is the offsets from From up to, but not including, To.
type Range struct {
	From types.Offset `json:"from"`
	To   types.Offset `json:"to"`
}

// Contains reports whether the offset is in the range.
func (r Range) Contains(o types.Offset) bool { return r.From <= o && o < r.To }

// ConvertLegacy rewrites each v0 or v1 message in fetched bytes as one v2 batch
// with the same offsets, timestamps, keys, values and codec, and returns the
// ranges it converted. Batch boundaries therefore do not depend on where a fetch
// began. Input without such messages is returned as it is, without copying.
//
// The old formats have no leader epoch, so a converted batch takes that of the
// batch before it: lastEpoch for the first, and at least 0. At a damaged
// message, the batches before it are returned with the error.
func ConvertLegacy(b []byte, lastEpoch types.LeaderEpoch) (out []byte, converted []Range, err error) {
	if !hasLegacy(b) {
		return b, nil, nil
	}
	scratch := BorrowScratch(nil)
	defer scratch.Release()
	var builder Builder
	for inRange := false; ; {
		entry, err := nextEntry(b)
		if entry == nil {
			return out, converted, err
		}
		b = b[len(entry):]
		if entry[posMagic] >= Magic {
			out, lastEpoch, inRange = append(out, entry...), types.LeaderEpoch(be32(entry, posLeaderEpoch)), false
			continue
		}
		raw, err := convertMessage(entry, max(lastEpoch, 0), &builder, scratch)
		if err != nil {
			return out, converted, fmt.Errorf("message in format v%d at offset %d: %w", entry[posMagic], be64(entry, posBaseOffset), err)
		}
		if !inRange {
			converted, inRange = append(converted, Range{From: builder.opts.BaseOffset}), true
		}
		converted[len(converted)-1].To = builder.last + 1
		out = append(out, raw...)
	}
}

func hasLegacy(b []byte) bool {
	for len(b) > posMagic {
		if b[posMagic] < Magic {
			return true
		}
		entry, _ := nextEntry(b) // damage in v2 is for ParseHeader to report
		if entry == nil {
			break
		}
		b = b[len(entry):]
	}
	return false
}

// nextEntry returns the message or batch at the start of b, or nil if it is incomplete.
func nextEntry(b []byte) ([]byte, error) {
	if len(b) < Overhead {
		return nil, nil
	}
	size := int64(be32(b, posLength)) + Overhead
	if size < legacyMinSize {
		return nil, fmt.Errorf("%w: %d", ErrLength, size-Overhead)
	}
	if size > int64(len(b)) {
		return nil, nil
	}
	return b[:size], nil
}

type legacyMessage struct {
	offset            types.Offset
	magic, attributes byte
	timestamp         types.Millis
	key, value        []byte
}

func (m *legacyMessage) codec() Codec { return Codec(m.attributes & attrCodec) }

// parseMessage decodes an entry that nextEntry returned.
func parseMessage(entry []byte) (legacyMessage, error) {
	m := legacyMessage{offset: types.Offset(be64(entry, posBaseOffset)), magic: entry[posMagic], attributes: entry[posLegacyAttributes], timestamp: types.NoTimestamp}
	if stated, computed := binary.BigEndian.Uint32(entry[posLegacyCRC:]), crc32.ChecksumIEEE(entry[posMagic:]); stated != computed {
		return m, fmt.Errorf("%w: stated %08x, computed %08x", ErrCRC, stated, computed)
	}
	rest := entry[posLegacyAttributes+1:]
	if m.magic == 1 {
		m.timestamp, rest = types.Millis(be64(rest, 0)), rest[8:]
	}
	for _, field := range []*[]byte{&m.key, &m.value} {
		if len(rest) < 4 || int(be32(rest, 0)) > len(rest)-4 {
			return m, fmt.Errorf("%w: key or value is longer than the message", ErrCorrupt)
		}
		n := be32(rest, 0)
		if rest = rest[4:]; n >= 0 {
			*field, rest = rest[:n], rest[n:]
		}
	}
	if len(rest) > 0 || m.offset < 0 || m.offset == math.MaxInt64 {
		return m, fmt.Errorf("%w: offset %d, %d bytes after the value", ErrCorrupt, m.offset, len(rest))
	}
	return m, nil
}

func convertMessage(entry []byte, epoch types.LeaderEpoch, builder *Builder, scratch *Scratch) ([]byte, error) {
	outer, err := parseMessage(entry)
	if err != nil {
		return nil, err
	}
	messages := []legacyMessage{outer}
	if outer.codec() != None {
		if messages, err = unwrap(outer, scratch); err != nil {
			return nil, err
		}
	}
	opts := BuilderOptions{Codec: outer.codec(), BaseOffset: messages[0].offset, LeaderEpoch: epoch}
	if outer.magic == 1 && outer.attributes&attrLogAppendTime != 0 {
		opts.LogAppendTime = &outer.timestamp
	}
	builder.Reset(opts)
	for _, m := range messages {
		if m.offset < 0 || m.offset <= builder.last || m.offset-opts.BaseOffset > math.MaxInt32 {
			return nil, fmt.Errorf("%w: inner offset %d after %d", ErrCorrupt, m.offset, builder.last)
		}
		builder.AppendAt(m.offset, m.timestamp, m.key, m.value)
	}
	return builder.Build()
}

// unwrap returns a wrapper's inner messages, at least one, with absolute offsets.
func unwrap(outer legacyMessage, scratch *Scratch) ([]legacyMessage, error) {
	if outer.magic == 0 && outer.codec() == LZ4 {
		outer.value = withLZ4HeaderChecksum(outer.value)
	}
	b, err := scratch.decompress(outer.codec(), outer.value)
	if err != nil {
		return nil, err
	}
	var inner []legacyMessage
	for len(b) > 0 || len(inner) == 0 {
		entry, _ := nextEntry(b)
		if entry == nil || entry[posMagic] >= Magic || entry[posLegacyAttributes]&attrCodec != 0 {
			return nil, fmt.Errorf("%w: inner message %d is not a whole, uncompressed message", ErrCorrupt, len(inner))
		}
		m, err := parseMessage(entry)
		if err != nil {
			return nil, err
		}
		inner, b = append(inner, m), b[len(entry):]
	}
	if outer.magic == 1 { // inner offsets are relative (KIP-31)
		shift := outer.offset - inner[len(inner)-1].offset
		for i := range inner {
			inner[i].offset += shift
		}
	}
	return inner, nil
}

// withLZ4HeaderChecksum returns a copy of an LZ4 frame with a correct header
// checksum. In format v0 Kafka computes it over the wrong bytes (KIP-57); the
// message's CRC has already covered the header.
func withLZ4HeaderChecksum(frame []byte) []byte {
	const descriptor, hasContentSize = 4, 0x08
	end := descriptor + 2
	if len(frame) > descriptor && frame[descriptor]&hasContentSize != 0 {
		end += 8
	}
	if len(frame) <= end {
		return frame
	}
	frame = bytes.Clone(frame)
	frame[end] = byte(shortXXH32(frame[descriptor:end]) >> 8)
	return frame
}

// shortXXH32 is xxHash32 with seed 0 for inputs under 16 bytes. The lz4 package does not export its own.
func shortXXH32(b []byte) uint32 {
	const p1, p2, p3, p4, p5 = 2654435761, 2246822519, 3266489917, 668265263, 374761393
	h := p5 + uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		h = bits.RotateLeft32(h+binary.LittleEndian.Uint32(b)*p3, 17) * p4
	}
	for _, c := range b {
		h = bits.RotateLeft32(h+uint32(c)*p5, 11) * p1
	}
	h = (h ^ h>>15) * p2
	h = (h ^ h>>13) * p3
	return h ^ h>>16
}
