package renumber

import (
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// packer turns committed records into batches without gaps.
type packer struct {
	*cursor
	limit   int
	builder batch.Builder
}

// next returns a new batch, or nil at the end and after an error.
func (p *packer) next() (raw []byte, records int) {
	if p.atFullBatch() {
		p.pos = p.header.NextOffset()
		return slices.Clone(p.raw), int(p.header.RecordsCount)
	}
	r, b := p.peek(), &p.builder
	if r == nil {
		return nil, 0
	}
	codec := p.header.Compression()
	b.Reset(batch.BuilderOptions{Codec: codec})
	for {
		moved := *r
		moved.Offset = types.Offset(b.Count())
		b.AppendRecord(&moved)
		p.pos = r.Offset + 1
		r = p.peek()
		wouldDecompress := codec == batch.None && p.header.Compression() != batch.None
		if r == nil || wouldDecompress || p.atFullBatch() || b.Size()+sizeOf(r) > p.limit {
			break
		}
	}
	raw, err := b.Build()
	p.fail(err)
	return raw, b.Count()
}

// atFullBatch reports whether the next batch is large, and Kafka would store its records as they are.
func (p *packer) atFullBatch() bool {
	if !p.peekBatch() {
		return false
	}
	h := &p.header
	whole := p.pos <= h.BaseOffset && h.NextOffset() <= p.log.End && h.RecordsCount == h.LastOffsetDelta+1
	return whole && len(p.raw) >= p.limit/2 && !h.IsLogAppendTime() && !h.HasDeleteHorizon()
}

// sizeOf is an upper bound of a record's encoded size.
func sizeOf(r *batch.Record) int {
	size := 36 + len(r.Key) + len(r.Value)
	for _, h := range r.Headers() {
		size += 10 + len(h.Key) + len(h.Value)
	}
	return size
}
