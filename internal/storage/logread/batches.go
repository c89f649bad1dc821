package logread

import (
	"errors"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// errLogNotOpen: a partition closes, or its disk is offline, while it is looked at.
var errLogNotOpen = errors.New("the log is not open")

// ScanBytes is how much a scan of a log reads at a time.
const ScanBytes = 1 << 20

// Read copies whole batches of the own log from an offset on: one at least,
// and as many as fit into bytesMax.
func Read(l *log.Log, from, to types.Offset, bytesMax int) ([]byte, error) {
	if l == nil {
		return nil, errLogNotOpen
	}
	chunk, err := l.Read(from, log.ReadLimit{To: to, MaxBytes: bytesMax, MinOne: true})
	if err != nil {
		return nil, err
	}
	defer chunk.Release()
	var out []byte
	for _, s := range chunk.Slices {
		at := len(out)
		out = append(out, make([]byte, s.Len)...)
		if _, err := s.File.ReadAt(out[at:], s.Pos); err != nil {
			return nil, err
		}
	}
	reportDamage(l, from, out)
	return out, nil
}

// reportDamage has the log inspected if batches that were read from an offset on fail their checksums.
func reportDamage(l *log.Log, from types.Offset, batches []byte) {
	intact := 0
	for it := batch.Iterate(batches); it.Next() && batch.VerifyCRC(it.Raw) == nil; {
		intact, from = intact+len(it.Raw), it.Header.NextOffset()
	}
	if intact < len(batches) {
		l.Suspect(from)
	}
}

// batchAt reads the batch that holds an offset, or, in a gap left by compaction, the last one before it.
func batchAt(l *log.Log, at types.Offset) ([]byte, batch.Header, error) {
	if l == nil {
		return nil, batch.Header{}, errLogNotOpen
	}
	for from := at; ; {
		raw, err := Read(l, from, l.View().LogEnd, 1)
		if err != nil {
			return nil, batch.Header{}, err
		}
		if raw != nil {
			h, err := batch.ParseHeader(raw)
			if err != nil {
				return nil, h, err
			}
			if h.BaseOffset <= at {
				return raw[:h.Size()], h, nil
			}
		}
		if from <= l.View().LogStart {
			return nil, batch.Header{}, nil
		}
		from = max(l.View().LogStart, from-max(1, (at-from)*2))
	}
}

// LastBatchBelow reads the last own batch that lies wholly below an offset, and
// not below the log start; ok is false if there is none.
func LastBatchBelow(l *log.Log, below types.Offset) (raw []byte, h batch.Header, ok bool, err error) {
	if l == nil {
		return nil, h, false, errLogNotOpen
	}
	for at := below - 1; at >= l.View().LogStart; at = h.BaseOffset - 1 {
		raw, h, err = batchAt(l, at)
		if errors.Is(err, log.ErrOutOfRange) || (err == nil && raw == nil) {
			return nil, h, false, nil
		}
		if err != nil {
			return nil, h, false, err
		}
		if h.LastOffset() < below {
			return raw, h, true, nil
		}
	}
	return nil, h, false, nil
}

// BatchBase gives the base of the batch that holds an offset, the offset itself
// where none does: a cut within a batch takes it whole.
func BatchBase(l *log.Log) func(types.Offset) types.Offset {
	return func(o types.Offset) types.Offset {
		raw, h, err := batchAt(l, o)
		if err != nil || raw == nil || h.BaseOffset > o || h.LastOffset() < o {
			return o
		}
		return h.BaseOffset
	}
}
