package meta

import (
	"slices"
	"testing"

	"tidemark/internal/core/types"
)

func TestSourceOffsetsEncoding(t *testing.T) {
	var list []SavedOffsets
	for n := range int32(2000) {
		at := 1_700_000_000_000 + types.Millis(n*7919%40_000)
		list = append(list, SavedOffsets{ID: PartitionID{Topic: types.TopicID{1, byte(n >> 8), byte(n)}, Number: n % 50}, LeaderEpoch: 12,
			After: at - types.Millis(n%7)*86_400_000, SourceOffsets: SourceOffsets{Start: 5e9, End: 5e9 + 1e8, SeenAt: at}})
	}
	list[7].Start = types.NoOffset
	value := EncodeSourceOffsets(list)
	if got, err := decodeSourceOffsets("k", value); err != nil || !slices.Equal(got.saved, list) {
		t.Fatalf("another list came back: %v", err)
	}
	if each := len(value) / len(list); each > 50 { // the sizing guide counts on it
		t.Errorf("%d bytes for each partition", each)
	}
	rec, _ := decode[SourceOffsetsRecord]("k", EncodeSourceOffsets(list[:1]), SourceOffsetsVersion)
	for n := 1; n < len(rec.Packed); n++ {
		if got, err := unpackSourceOffsets(rec.Packed[:n]); err == nil {
			t.Errorf("the first %d bytes gave %+v", n, got)
		}
	}
	if _, err := unpackSourceOffsets(slices.Repeat(rec.Packed, 2)); err == nil {
		t.Error("a partition may occur twice")
	}
}
