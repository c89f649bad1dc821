package batch

import (
	"context"
	"errors"

	"golang.org/x/sync/semaphore"
)

const (
	// budgetBytes bounds the memory of all decompression in the process.
	budgetBytes = 256 << 20
	// firstShare is what a batch is assumed to need. It covers the usual zstd windows.
	firstShare = 8 << 20
)

var budget = semaphore.NewWeighted(budgetBytes)

// decompress returns the records' bytes, waiting for a share of the budget if they are compressed.
// A borrowed scratch keeps its share until Release. A batch that outgrows the first share starts
// over with a larger one: waiting while holding a share could deadlock.
func (s *Scratch) decompress(c Codec, src []byte) ([]byte, error) {
	if c == None {
		return src, nil
	}
	if !s.borrowed {
		defer s.releaseShare()
	}
	limit := min(firstShare, s.limit())
	s.takeShare(limit)
	out, err := s.decompressUpTo(c, src, limit)
	if errors.Is(err, ErrTooLarge) && limit < s.limit() {
		s.takeShare(2 * s.limit()) // a growing buffer is copied
		return s.decompressUpTo(c, src, s.limit())
	}
	return out, err
}

func (s *Scratch) takeShare(bytes int) {
	s.releaseShare()
	s.share = min(int64(bytes), budgetBytes)
	if !budget.TryAcquire(s.share) {
		s.decoded = nil
		_ = budget.Acquire(context.Background(), s.share) // fails only when the context ends
	}
}

func (s *Scratch) releaseShare() {
	if cap(s.decoded) > maxPooled {
		s.decoded = nil
	}
	if s.share > 0 {
		budget.Release(s.share)
		s.share = 0
	}
}
