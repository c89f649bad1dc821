package batch

import (
	"math/rand/v2"
	"testing"

	"tidemark/internal/core/types"
)

func TestPlainRecordAgreesWithParse(t *testing.T) {
	r, accepted := rand.New(rand.NewPCG(1, 2)), 0
	field := func() []byte {
		return [][]byte{nil, {}, make([]byte, r.IntN(100)), make([]byte, r.IntN(9000))}[r.IntN(4)]
	}
	for range 30_000 {
		b := NewBuilder(BuilderOptions{})
		b.Append(10_000, nil, nil)
		first := b.Size()
		b.AppendAt(1+types.Offset(r.IntN(9000)), types.Millis(r.IntN(20_000)), field(), field(), make([]RecordHeader, r.IntN(5)/4)...)
		raw, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		raw = append(raw[first:], 0, 0)
		raw = raw[:len(raw)-r.IntN(4)]
		for range r.IntN(3) {
			raw[r.IntN(min(len(raw), 12))] ^= 1 << r.IntN(8)
		}
		size, timestamp, offset, hasKey := plainRecord(raw)
		if size == 0 {
			continue
		}
		accepted++
		var want Record
		rest, err := want.parse(raw)
		if err != nil || size != len(raw)-len(rest) || int64(timestamp) != want.TimestampDelta || int32(offset) != want.OffsetDelta || hasKey != (want.Key != nil) {
			t.Fatalf("%.40x: got %d %d %d %t; parse: %v", raw, size, timestamp, offset, hasKey, err)
		}
	}
	if accepted < 3000 {
		t.Errorf("only %d records took the fast path", accepted)
	}
}
