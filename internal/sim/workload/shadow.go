package workload

import (
	"bytes"
	"errors"
	"fmt"

	"tidemark/internal/core/types"
	"tidemark/internal/sim/kafkamodel"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// Shadow is what the checkers know of a log, read from its files.
type Shadow struct {
	Batches    []Batch
	Start, End types.Offset
	Known      bool // something was ever read
}

// Batch is one batch of the log.
type Batch struct {
	Base, Next types.Offset
	Epoch      types.LeaderEpoch
	Raw        []byte
	Node       *kafkamodel.Batch // nil: not the source's
	// OldEnd is the log end before the batch was appended, -1 if nobody saw it.
	OldEnd types.Offset
}

// String is base-next@epoch.
func (b Batch) String() string { return fmt.Sprintf("%d-%d@%d", b.Base, b.Next-1, b.Epoch) }

// ReadFrom reads the batches of a log that hold offsets at or above from.
func ReadFrom(l *log.Log, from types.Offset) ([]Batch, error) {
	var out []Batch
	for {
		v := l.View()
		from = max(from, v.LogStart)
		if from >= v.LogEnd {
			return out, nil
		}
		chunk, err := l.Read(from, log.ReadLimit{To: v.LogEnd, MaxBytes: 1 << 20, MinOne: true})
		if err != nil {
			return out, err
		}
		raw, err := chunk.ReadInto(nil)
		chunk.Release()
		if err != nil || len(raw) == 0 {
			return out, err
		}
		for it := batch.Iterate(raw); it.Next(); {
			if err := batch.VerifyCRC(it.Raw); err != nil {
				return out, err
			}
			h := &it.Header
			if n := len(out); n > 0 && h.BaseOffset < out[n-1].Next {
				return out, errors.New("the log's batches overlap")
			}
			out = append(out, Batch{Base: h.BaseOffset, Next: h.NextOffset(), Epoch: h.PartitionLeaderEpoch, Raw: bytes.Clone(it.Raw), OldEnd: -1})
			from = h.NextOffset()
		}
	}
}

// Index is the place of the first batch with base at or above o.
func (s *Shadow) Index(o types.Offset) int {
	lo, hi := 0, len(s.Batches)
	for lo < hi {
		if mid := (lo + hi) / 2; s.Batches[mid].Base < o {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// Has reports whether the log holds exactly this batch.
func (s *Shadow) Has(b *Batch) bool {
	i := s.Index(b.Base)
	return i < len(s.Batches) && s.Batches[i].Base == b.Base && bytes.Equal(s.Batches[i].Raw, b.Raw)
}
