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

// Read copies whole batches of a local log from an offset on: one at least, and as many as fit into bytesMax.
// It has the log inspected if one is damaged, but returns that one too.
func Read(l *log.Log, from, to types.Offset, bytesMax int) ([]byte, error) {
	batches, err := copyOut(l, nil, from, to, bytesMax)
	if err != nil {
		return nil, err
	}
	_, _ = inspected(l, batches, from)
	return batches, nil
}

// ReadIntact is Read into a buffer, and ends before a damaged batch. If that is the first one, it returns a DamageError.
func ReadIntact(l *log.Log, buffer []byte, from, to types.Offset, bytesMax int) ([]byte, error) {
	batches, err := copyOut(l, buffer, from, to, bytesMax)
	if err != nil {
		return buffer[:0], err
	}
	intact, damage := inspected(l, batches, from)
	if damage != nil && len(intact) == 0 {
		return intact, damage
	}
	return intact, nil
}

func copyOut(l *log.Log, buffer []byte, from, to types.Offset, bytesMax int) ([]byte, error) {
	if l == nil {
		return nil, errLogNotOpen
	}
	chunk, err := l.Read(from, log.ReadLimit{To: to, MaxBytes: bytesMax, MinOne: true})
	if err != nil {
		return nil, err
	}
	defer chunk.Release()
	return chunk.ReadInto(buffer)
}

// inspected is verified for a local log, which is inspected if there is damage or a doubtful leader epoch.
func inspected(l *log.Log, batches []byte, from types.Offset) ([]byte, *DamageError) {
	intact, damage := verified(batches, from)
	if damage != nil {
		l.Suspect(damage.Offset)
		return intact, damage
	}
	history := l.View().History
	for it := batch.Iterate(intact); it.Next(); {
		if log.Contradicts(history, &it.Header) {
			l.Suspect(it.Header.BaseOffset)
			break
		}
	}
	return intact, nil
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
