package archive

import (
	"context"
	"fmt"
	"hash/crc32"

	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/storage/archive/bucket"
)

const (
	defaultPackBytes = 16 << 20
	// packsAtOnce includes the one that is being filled. It bounds the uploader's memory.
	packsAtOnce = 5
)

// packWriter fills and uploads the packs of one manifest.
type packWriter struct {
	ctx     context.Context // ends when an upload fails
	uploads *errgroup.Group
	bucket  bucket.Bucket
	dir     string
	name    func(number int) string
	limit   int

	packs []*catalog.Pack // the last is being filled
	data  []byte
	free  chan []byte
	bytes int64
}

func newPackWriter(ctx context.Context, b bucket.Bucket, dir string, limit int, name func(int) string) *packWriter {
	w := &packWriter{bucket: b, dir: dir, name: name, limit: limit, packs: []*catalog.Pack{{}}, free: make(chan []byte, packsAtOnce)}
	w.uploads, w.ctx = errgroup.WithContext(ctx)
	for range packsAtOnce - 1 {
		w.free <- nil
	}
	return w
}

// add appends batches for the offsets of e. It waits while all buffers are being uploaded.
func (w *packWriter) add(e catalog.Extent, batches []byte) {
	if len(w.data) > 0 && len(w.data)+len(batches) > w.limit {
		w.upload()
		w.packs, w.data = append(w.packs, &catalog.Pack{}), <-w.free
	}
	pack := w.packs[len(w.packs)-1]
	n := len(pack.Extents)
	if n == 0 || pack.Extents[n-1].Partition != e.Partition || pack.Extents[n-1].Run != e.Run {
		e.Position = int64(len(w.data))
		pack.Extents = append(pack.Extents, e)
	}
	last := &pack.Extents[len(pack.Extents)-1]
	last.To, last.Size, last.CRC32C = e.To, last.Size+int64(len(batches)), crc32.Update(last.CRC32C, castagnoli, batches)
	if need := len(w.data) + len(batches); need > cap(w.data) && need > readBytes {
		w.data = append(make([]byte, 0, max(w.limit, need)), w.data...)
	}
	w.data, w.bytes = append(w.data, batches...), w.bytes+int64(len(batches))
}

func (w *packWriter) upload() {
	pack, data := w.packs[len(w.packs)-1], w.data
	pack.Name = w.name(len(w.packs) - 1)
	w.uploads.Go(func() (err error) {
		defer func() { w.free <- data[:0] }()
		pack.VersionID, err = w.bucket.Put(w.ctx, w.dir+pack.Name, data)
		if err != nil {
			return fmt.Errorf("cannot write %s: %w", w.dir+pack.Name, err)
		}
		return nil
	})
}

// finish returns the packs once all are stored.
func (w *packWriter) finish() (packs []catalog.Pack, err error) {
	if len(w.data) > 0 {
		w.upload()
	}
	err = w.uploads.Wait()
	for _, p := range w.packs {
		if len(p.Extents) > 0 {
			packs = append(packs, *p)
		}
	}
	return packs, err
}
