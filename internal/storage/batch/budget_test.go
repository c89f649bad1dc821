package batch

import (
	"errors"
	"testing"
)

func TestDecompressionHoldsAndReturnsItsShare(t *testing.T) {
	const limit = firstShare + 1<<20
	for _, codec := range []Codec{Gzip, Snappy, LZ4, Zstd} {
		for size, share := range map[int]int64{100: firstShare, limit: 2 * limit, limit + 1: 2 * limit} {
			packed, err := compress(nil, codec, make([]byte, size))
			if err != nil {
				t.Fatal(err)
			}
			s := BorrowScratch(&Scratch{MaxDecoded: limit})
			out, err := s.decompress(codec, packed)
			if size <= limit && len(out) != size || size > limit && !errors.Is(err, ErrTooLarge) {
				t.Errorf("%s, %d bytes: got %d, %v", codec, size, len(out), err)
			}
			if budget.TryAcquire(budgetBytes - share + 1) {
				t.Fatalf("%s, %d bytes: holds less than %d", codec, size, share)
			}
			s.Release()
			if !budget.TryAcquire(budgetBytes) {
				t.Fatalf("%s, %d bytes: the share was not returned", codec, size)
			}
			budget.Release(budgetBytes)
		}
	}
}
