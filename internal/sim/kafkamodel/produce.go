package kafkamodel

import (
	"fmt"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/storage/batch"
)

// anyPart picks a partition of the source.
func (s *Source) anyPart(d kernel.Dice) *Partition { return s.Parts[d.IntN(len(s.Parts))] }

// Produce is a client's write to the source: some batches at once.
func (s *Source) Produce(d kernel.Dice) string {
	p := s.anyPart(d)
	r := p.Lead()
	if r == nil {
		return ""
	}
	from := r.End
	if !s.Write(p, 1+d.IntN(4), d) {
		return ""
	}
	return fmt.Sprintf("%s takes %d-%d in epoch %d", p.who(), from, r.End-1, p.Epoch)
}

// Write has a partition that is led take so many batches.
func (s *Source) Write(p *Partition, batches int, d kernel.Dice) bool {
	for range batches {
		b, err := p.batch(d)
		if err != nil {
			s.k.Fail("PANIC", "build: %v", err)
			return false
		}
		p.append(b)
		s.index(p, b)
	}
	p.advance()
	p.replicate()
	return true
}

// batch makes the next batch of the leader, stamped.
func (p *Partition) batch(d kernel.Dice) (*Batch, error) {
	now := p.s.now()
	r := p.Lead()
	p.writes++
	o := batch.BuilderOptions{LeaderEpoch: types.NoLeaderEpoch, Codec: kernel.Pick(d, batch.None, batch.None, batch.None, batch.LZ4)}
	const producer = types.ProducerID(7)
	var raw []byte
	var err error
	switch {
	case p.openTxn && d.Chance(0.3):
		p.openTxn = false
		raw = batch.NewMarker(kernel.Pick(d, batch.Commit, batch.Abort), producer, 0, 0, now)
	default:
		n := 1 + d.IntN(4)
		switch {
		case p.s.o.Transactions && (p.openTxn || d.Chance(0.3)):
			p.openTxn, o.Transactional = true, true
			fallthrough
		case p.s.o.Transactions && d.Chance(0.5):
			o.Producer = &batch.Producer{ID: producer, Epoch: 0, BaseSequence: p.seq}
			if !o.Transactional {
				o.Producer.ID++
			}
			p.seq += int32(n)
		}
		b := batch.NewBuilder(o)
		for i := range n {
			b.Append(now, fmt.Appendf(nil, "key-%d", d.IntN(6)), fmt.Appendf(nil, "%d-%d-%d-%0*d", p.s.TopicsCreated, p.writes, i, 1+d.IntN(120), 0))
		}
		raw, err = b.Build()
	}
	if err != nil {
		return nil, err
	}
	batch.Stamp(raw, r.End, p.Epoch)
	h, err := batch.ParseHeader(raw)
	if err != nil {
		return nil, err
	}
	return &Batch{Base: h.BaseOffset, Next: h.NextOffset(), Epoch: p.Epoch, Raw: raw}, nil
}

func (s *Source) now() types.Millis { return kernel.Epoch2026 + types.Millis(s.k.Now/time.Millisecond) }
