package batch

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/klauspost/compress/zstd"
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

// Java's producer streams, so at level 22 it declares a window of 128 MiB for a batch of any size.
func TestZstdWindowIsNotTheSize(t *testing.T) {
	const limit = firstShare + 1<<20
	var text []byte
	for len(text) < 2*limit {
		text = fmt.Appendf(text, "%200d", len(text))
	}
	for _, size := range []int{1, roomyBuffer + 1, firstShare + 1, limit, limit + 1, 2 * limit} {
		var packed bytes.Buffer
		w, err := zstd.NewWriter(&packed, zstd.WithEncoderLevel(zstd.SpeedFastest))
		if err != nil {
			t.Fatal(err)
		}
		_, err = w.Write(text[:size])
		if err := errors.Join(err, w.Flush(), w.Close()); err != nil {
			t.Fatal(err)
		}
		const windowDescriptor = 5
		packed.Bytes()[windowDescriptor] = (27 - 10) << 3
		out, err := (&Scratch{MaxDecoded: limit}).decompress(Zstd, packed.Bytes())
		if size <= limit && !bytes.Equal(out, text[:size]) || size > limit && !errors.Is(err, ErrTooLarge) {
			t.Errorf("%d bytes: got %d, %v", size, len(out), err)
		}
	}
}
