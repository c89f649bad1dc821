package batch

import "tidemark/internal/core/types"

// shortVarint reads a zigzag integer of one or two bytes at b[at] and returns the position
// after it. For anything else, or too near the end, that position is beyond b.
func shortVarint(b []byte, at int) (v, next int) {
	if at+1 >= len(b) {
		return 0, len(b) + 1
	}
	u := int(b[at])
	if u >= 0x80 {
		at++
		if u += int(b[at])<<7 - 0x80; u >= 1<<14 {
			at = len(b)
		}
	}
	return u>>1 ^ -(u & 1), at + 1
}

// plainRecord checks the usual record, one with small numbers and no headers, faster than
// Record.parse. Its size is 0 for every other record, valid or not.
func plainRecord(b []byte) (size, timestampDelta, offsetDelta int, hasKey bool) {
	length, at := shortVarint(b, 0)
	size = at + length
	timestampDelta, at = shortVarint(b, at+1)
	offsetDelta, at = shortVarint(b, at)
	key, at := shortVarint(b, at)
	value, at := shortVarint(b, at+max(key, 0))
	at += max(value, 0)
	if key < -1 || value < -1 || at >= len(b) || at+1 != size || b[at] != 0 {
		return 0, 0, 0, false
	}
	return size, timestampDelta, offsetDelta, key >= 0
}

// skipValid advances a new iterator over the leading plain records that meet a producer's rules.
// It rejects nothing: the general path continues at the first other record.
func (it *RecordIterator) skipValid(rules *ProduceRules) (count int32, maxTimestamp types.Millis) {
	rest, maxTimestamp := it.rest, types.NoTimestamp
	for ; count < it.left; count++ {
		size, delta, offset, hasKey := plainRecord(rest)
		timestamp := it.header.BaseTimestamp + types.Millis(delta)
		if size == 0 || offset != int(count) || rules.MaxUnpacked > 0 && size > rules.MaxUnpacked || rules.Compacted && !hasKey || !rules.timeFits(timestamp) {
			break
		}
		rest, maxTimestamp = rest[size:], max(maxTimestamp, timestamp)
	}
	it.rest, it.left = rest, it.left-count
	return count, maxTimestamp
}
