package wire

import (
	"encoding/binary"

	"tidemark/internal/core/types"
)

// FetchCheckTag is the tagged field of a Fetch request's partition that holds a types.Check and,
// if they are known, the fetcher's compaction settings (docs/internals/format/fetch-tail.md).
const FetchCheckTag = 32_001

// FormatFetchCheck returns the field's value.
func FormatFetchCheck(check types.Check, c types.Compaction) []byte {
	if !c.Known {
		return []byte{byte(check)}
	}
	b := []byte{byte(check), 0}
	if c.Enabled {
		b[1] = 1
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(c.MinLagMs)), uint64(c.DeleteRetentionMs))
}

// ParseFetchCheck reads as much of the field as is there.
func ParseFetchCheck(b []byte) (check types.Check, c types.Compaction) {
	if len(b) > 0 {
		check = types.Check(b[0])
	}
	if len(b) >= 2+8+8 {
		c = types.Compaction{Known: true, Enabled: b[1] != 0,
			MinLagMs: types.Millis(binary.BigEndian.Uint64(b[2:])), DeleteRetentionMs: types.Millis(binary.BigEndian.Uint64(b[10:]))}
	}
	return check, c
}
