package guest

import (
	"bytes"
	"math"

	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// pieceBytes is the size in which a window's memory is given up.
const pieceBytes = 256 << 10

// window is the part of the standby's log that some replica is about to fetch.
type window struct {
	log replica.Log
	// lastEpoch is that of the record before the log end, or types.NoLeaderEpoch.
	lastEpoch types.LeaderEpoch
	// isAccepted is set once the standby has found no divergence at the offset and epoch with which the window began.
	isAccepted bool
	pieces     []piece
	size       int
}

// piece has whole batches.
type piece struct {
	batches []byte
	end     types.Offset
}

// newWindow begins at a replica's log end.
func newWindow(at replica.Request) *window {
	w := &window{log: replica.Log{LogStart: at.Offset, LogEnd: at.Offset}, lastEpoch: at.LastEpoch}
	if at.LastEpoch >= 0 {
		_, _ = w.log.History.Assign(at.LastEpoch, max(at.Offset-1, 0)) // the history is empty
	}
	return w
}

func (w *window) covers(offset types.Offset) bool {
	return w.log.LogStart <= offset && offset <= w.log.LogEnd
}

// matches applies the ordinary epoch rule to a replica's log end.
func (w *window) matches(at replica.Request) bool {
	at.LeaderEpoch = types.NoLeaderEpoch
	answer, isEmpty := replica.AnswerRequest(&w.log, 0, at), at.LastEpoch < 0 || at.Offset == 0
	return w.isAccepted && w.covers(at.Offset) && answer.Kind == replica.AnswerData && (answer.Vouched || isEmpty)
}

// extend copies the whole batches of the standby's response to a fetch at the log end.
func (w *window) extend(records []byte) error {
	begin, end := 0, 0
	cut := func() {
		w.pieces = append(w.pieces, piece{batches: bytes.Clone(records[begin:end]), end: w.log.LogEnd})
		w.size, begin = w.size+end-begin, end
	}
	_, err := batch.Whole(records, func(h batch.Header) {
		if h.PartitionLeaderEpoch > w.lastEpoch {
			// After a gap, the earlier epoch is known only up to its last batch.
			_, _ = w.log.History.Assign(h.PartitionLeaderEpoch, w.log.LogEnd) // epochs and offsets both rise
			w.lastEpoch = h.PartitionLeaderEpoch
		}
		w.log.LogEnd, end = h.NextOffset(), end+h.Size()
		if end-begin >= pieceBytes {
			cut()
		}
	})
	if end > begin {
		cut()
	}
	return err
}

// trim gives up the pieces below an offset.
func (w *window) trim(below types.Offset) {
	for len(w.pieces) > 0 && w.pieces[0].end <= below {
		w.log.LogStart, w.size = w.pieces[0].end, w.size-len(w.pieces[0].batches)
		w.pieces[0] = piece{}
		w.pieces = w.pieces[1:]
	}
}

// read returns the batches from an offset on, up to the first that may not be served. Only the first may exceed the limit.
// A replica appends them to one segment, whose offsets must fit in 31 bits relative to the first.
func (w *window) read(from types.Offset, limit int, mayServe func(*batch.Header, []byte) bool) (parts [][]byte, size int) {
	var first types.Offset
	for _, p := range w.pieces {
		if p.end <= from {
			continue
		}
		begin, end, isFull := 0, 0, false
		for end < len(p.batches) && !isFull {
			h, _ := batch.ParseHeader(p.batches[end:]) // extend has parsed it
			if size == 0 {
				first = h.BaseOffset
			}
			isTooMuch := size+h.Size() > limit || h.NextOffset()-first > math.MaxInt32
			switch {
			case h.NextOffset() <= from:
				end += h.Size()
				begin = end
			case size > 0 && isTooMuch, !mayServe(&h, p.batches[end:end+h.Size()]):
				isFull = true
			default:
				end, size = end+h.Size(), size+h.Size()
			}
		}
		parts = append(parts, p.batches[begin:end])
		if isFull {
			break
		}
	}
	return parts, size
}
