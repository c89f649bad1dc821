package shares

import (
	"tidemark/internal/broker/api"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// chunk is a part of a log, with the positions of its first batches.
type chunk struct {
	api.ReadResult
	batches []delivery.Batch
	pieces  []wire.Piece // one for each batch
}

// readChunk reads batch headers from an offset on, until they cover the wanted number of
// records. Below the log start, it returns only LogStart.
func readChunk(l led, from types.Offset, wanted int, req api.ReadRequest) (c chunk, err error) {
	req.CurrentLeaderEpoch, req.LastFetchedEpoch, req.Replica = l.epoch, types.NoLeaderEpoch, types.NoBroker
	err = l.log.Read(from, req, &c.ReadResult)
	if api.CodeOf(err) == wire.ErrOffsetOutOfRange {
		c.LogStart, err = l.offsetAt(api.TimestampEarliest)
		return c, err
	}
	if err != nil {
		return c, err
	}
	if err := c.scan(from, wanted); err != nil {
		c.release()
		return chunk{}, wire.Errorf(wire.ErrKafkaStorageError, "the log could not be read: %v", err)
	}
	return c, nil
}

func (c *chunk) release() {
	if c.Release != nil {
		c.Release()
	}
}

func (c *chunk) scan(from types.Offset, wanted int) error {
	var aborts logread.AbortFilter
	for _, t := range c.Aborted {
		aborts.Upcoming = append(aborts.Upcoming, log.AbortedTxn(t))
	}
	for _, piece := range c.Records {
		headers := headerReader{piece: piece}
		for at := int64(0); at < piece.Len && wanted > 0; {
			h, err := headers.read(at)
			if err != nil {
				return err
			}
			b := delivery.Batch{First: h.BaseOffset, Last: h.LastOffset(), Skip: aborts.Hides(&h) || h.RecordsCount == 0}
			if !b.Skip {
				wanted -= int(b.Last - max(b.First, from) + 1)
			}
			c.batches = append(c.batches, b)
			c.pieces = append(c.pieces, wire.Piece{File: piece.File, Off: piece.Off + at, Len: int64(h.Size())})
			at += int64(h.Size())
		}
	}
	return nil
}

// covering returns the batches that hold the offsets from first to last.
func (c *chunk) covering(first, last types.Offset) (pieces []wire.Piece) {
	for i, p := range c.pieces {
		switch n := len(pieces) - 1; {
		case c.batches[i].Last < first || c.batches[i].First > last:
		case n >= 0 && pieces[n].File == p.File:
			pieces[n].Len += p.Len
		default:
			pieces = append(pieces, p)
		}
	}
	return pieces
}

// readAheadBytes is how much is read at once where batches are small, to save system calls.
const readAheadBytes = 16 << 10

// headerReader reads the headers of consecutive batches in a file.
type headerReader struct {
	piece    wire.Piece
	buf      []byte
	bufAt    int64
	lastSize int
}

func (r *headerReader) read(at int64) (batch.Header, error) {
	if at+batch.HeaderSize > r.bufAt+int64(len(r.buf)) {
		size := int64(batch.HeaderSize)
		if r.lastSize > 0 && r.lastSize < readAheadBytes/8 {
			size = min(readAheadBytes, r.piece.Len-at)
		}
		if int64(cap(r.buf)) < size {
			r.buf = make([]byte, size)
		}
		r.buf, r.bufAt = r.buf[:size], at
		if n, err := r.piece.File.ReadAt(r.buf, r.piece.Off+at); n < len(r.buf) {
			return batch.Header{}, err
		}
	}
	h, err := batch.ParseHeader(r.buf[at-r.bufAt:])
	r.lastSize = h.Size()
	return h, err
}
