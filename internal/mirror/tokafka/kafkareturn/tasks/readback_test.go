package tasks

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// slowLink has one batch at each offset, and takes a second of simulated time to write one.
type slowLink struct {
	readBack
	next    types.Offset
	fetches int
	fetch   fetchFunc
	buffer  []byte
}

var errFetch = errors.New("the fetch failed")

func newSlowLink(t *testing.T, fetchTime time.Duration, failAt types.Offset) *slowLink {
	l := &slowLink{}
	l.Verified = func() types.Offset { return l.next }
	l.fetch = func(buffer []byte, from types.Offset) ([]byte, error) {
		<-time.After(fetchTime)
		if from == failAt {
			return nil, errFetch
		}
		b := batch.NewBuilder(batch.BuilderOptions{})
		b.Append(1, nil, make([]byte, readBytes))
		raw, err := b.Build()
		batch.Stamp(raw, from, 0)
		l.fetches++
		return append(buffer, raw...), err
	}
	l.Verify = func(end types.Offset) (err error) {
		for ; l.next < end; l.next++ {
			l.buffer, err = l.read(l.fetch, l.buffer, l.next)
			if err != nil {
				return err
			}
			if h, _ := batch.ParseHeader(l.buffer); h.BaseOffset != l.next {
				t.Errorf("offset %d was read for %d", h.BaseOffset, l.next)
			}
		}
		return nil
	}
	return l
}

// write returns the largest number of unverified batches.
func (l *slowLink) write(batches types.Offset) (lag types.Offset, err error) {
	defer l.discard()
	for stored := range batches {
		if err := l.Advance(l.fetch, stored); err != nil {
			return lag, err
		}
		lag = max(lag, stored-l.next)
		l.Unverified += readBytes + 100
		<-time.After(time.Second)
	}
	return lag, errors.Join(l.Finish(batches), l.Verify(batches))
}

func TestReadBackOverlapsTheWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := newSlowLink(t, 900*time.Millisecond, -1), time.Now()
		_, err := l.write(50)
		if took := time.Since(began); err != nil || took > 52*time.Second || l.fetches != 50 {
			t.Errorf("50 batches took %s and %d fetches: %v", took, l.fetches, err)
		}
	})
}

func TestWritesWaitForASlowReadBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lag, err := newSlowLink(t, time.Minute, -1).write(100)
		if err != nil || lag > unverifiedBytes/readBytes {
			t.Errorf("%d batches were unverified: %v", lag, err)
		}
	})
}

func TestFailedReadBackStopsTheWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := newSlowLink(t, time.Millisecond, 5).write(50)
		if took := time.Since(began); !errors.Is(err, errFetch) || took > 10*time.Second {
			t.Errorf("after %s: %v", took, err)
		}
	})
}
