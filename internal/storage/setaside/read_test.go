package setaside

import (
	"bytes"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

func TestAReaderFindsEveryOffsetInAnyOrder(t *testing.T) {
	r := &Reader{fs: vfs.NewMem(), dir: "/copy"}
	must(0, r.fs.MkdirAll(r.dir))
	// Each segment has a batch at every third offset, so it ends in a gap, and needs several reads.
	const perSegment, step = 30, 3
	for base := types.Offset(0); base < 2*perSegment; base += perSegment {
		var segment bytes.Buffer
		for offset := base; offset < base+perSegment; offset += step {
			b := batch.NewBuilder(batch.BuilderOptions{})
			b.Append(1, nil, make([]byte, readBytes/4))
			raw := must(b.Build())
			batch.Stamp(raw, offset, 0)
			segment.Write(raw)
		}
		must(0, vfs.WriteAtomic(r.fs, filepath.Join(r.dir, log.FileName(base, ".log")), segment.Bytes()))
		r.segments = append(r.segments, log.SegmentFile{Base: base, End: base + perSegment, Size: int64(segment.Len())})
	}
	for _, from := range rand.New(rand.NewPCG(1, 2)).Perm(2 * perSegment) {
		raw := must(r.Read(types.Offset(from)))
		next := types.Offset((from + step - 1) / step * step)
		if len(raw) == 0 && next < 2*perSegment {
			t.Fatalf("nothing follows offset %d", from)
		}
		for it := batch.Iterate(raw); it.Next(); next += step {
			if it.Header.BaseOffset != next {
				t.Fatalf("a read from offset %d has a batch at %d, want %d", from, it.Header.BaseOffset, next)
			}
		}
	}
}
