package tasks

import (
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

const (
	// fetchesAhead lets one fetch run while the previous one waits for its verification.
	fetchesAhead = 2
	// unverifiedBytes is how far the writes may get ahead before they wait for the verification.
	unverifiedBytes = 64 << 20
)

// fetchFunc reads Kafka's whole batches from an offset on into an empty buffer.
type fetchFunc func(buffer []byte, from types.Offset) ([]byte, error)

// backgroundFetch has its other fields once done is closed. end follows its last whole batch.
type backgroundFetch struct {
	from    types.Offset
	done    chan struct{}
	end     types.Offset
	records []byte
	err     error
}

func (f *backgroundFetch) isDone() bool {
	return clock.IsClosed(f.done)
}

// readBack reads a partition at Kafka while the copy keeps writing, so that the link is busy in both directions.
// Only the fetches run in the background. The owner must call discard last.
type readBack struct {
	// Verify, if set, compares the logs up to an offset by way of read. Verified returns how far it has got.
	Verify   func(end types.Offset) error
	Verified func() types.Offset

	ahead      []*backgroundFetch // consecutive
	Unverified int
	spare      []byte
}

// read returns the batches from an offset on. It takes the buffer over.
func (r *readBack) read(fetch fetchFunc, buffer []byte, from types.Offset) (records []byte, err error) {
	if len(r.ahead) > 0 && r.ahead[0].from == from {
		first := r.ahead[0]
		<-first.done
		records, err = first.records, first.err
		r.ahead, r.spare = slices.Delete(r.ahead, 0, 1), buffer
	} else {
		r.discard()
		records, err = fetch(buffer[:0], from)
	}
	r.Unverified = max(0, r.Unverified-len(records))
	return records, err
}

func (r *readBack) discard() {
	for _, f := range r.ahead {
		<-f.done
	}
	r.ahead = nil
}

// Advance verifies what has arrived, and fetches more. Kafka has acknowledged everything below stored.
func (r *readBack) Advance(fetch fetchFunc, stored types.Offset) error {
	if r.Verify == nil {
		return nil
	}
	if r.Unverified > unverifiedBytes {
		r.Unverified = 0
		return r.Verify(stored)
	}
	r.fetchMore(fetch, stored)
	if len(r.ahead) == 0 || !r.ahead[0].isDone() || r.ahead[0].end > stored {
		return nil
	}
	return r.verifyFirst(stored)
}

// Finish follows the last acknowledgement. It leaves only a small rest to the next round.
func (r *readBack) Finish(stored types.Offset) (err error) {
	for err == nil && len(r.ahead) > 0 {
		err = r.verifyFirst(stored)
	}
	if err == nil && r.Unverified >= readBytes {
		err = r.Verify(stored)
	}
	return err
}

func (r *readBack) verifyFirst(stored types.Offset) error {
	first := r.ahead[0]
	<-first.done
	err := r.Verify(min(stored, max(first.end, first.from+1))) // a failed fetch is read too, for its error
	if len(r.ahead) > 0 && r.ahead[0] == first {
		r.discard()
	}
	if first.err != nil || first.end == first.from { // verify may tolerate it, so the next attempt must not follow at once
		r.Unverified = 0
	}
	return err
}

func (r *readBack) fetchMore(fetch fetchFunc, stored types.Offset) {
	from := r.Verified()
	if n := len(r.ahead); n > 0 {
		last := r.ahead[n-1]
		if n == fetchesAhead || !last.isDone() || last.end == last.from {
			return
		}
		from = last.end
	}
	if from >= stored || r.Unverified < readBytes {
		return
	}
	f := &backgroundFetch{from: from, end: from, records: r.spare[:0], done: make(chan struct{})}
	r.ahead, r.spare = append(r.ahead, f), nil
	go func() {
		defer close(f.done)
		defer haltOnPanic(&f.err)
		f.records, f.err = fetch(f.records, from)
		for it := batch.Iterate(f.records); it.Next(); {
			f.end = it.Header.NextOffset()
		}
	}()
}
