package readahead

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
	"tidemark/internal/testkit/mirrortest"
)

const (
	testEpoch       = 99
	testConnections = 6
	testBudget      = 128 << 10
	testRoundTrip   = 80 * time.Millisecond
)

// fakeLeader serves one log in virtual time, out of order, and checks each request against the limits.
type fakeLeader struct {
	host.Source
	t       *testing.T
	pool    *Pool
	batches [][]byte
	fault   func(*source.FetchAnswer) error // applies to the second half of the log

	mu                          sync.Mutex
	busy                        map[int]bool
	requests, closes, throttles int
	bytes                       int64
}

func batchOf(t *testing.T, epoch types.LeaderEpoch, base, next types.Offset, size int) []byte {
	return mirrortest.Batch(t, epoch, batch.None, base, next-1, mirrortest.Record{Offset: base, Value: strings.Repeat("v", size)})
}

// newLeader has uniform batches for seed 0. Others vary sizes and epochs, and leave gaps as compaction does.
func newLeader(t *testing.T, seed uint64) *fakeLeader {
	l := &fakeLeader{t: t, busy: map[int]bool{}}
	random := rand.New(rand.NewPCG(seed, 0))
	var at Position
	for size, span := 1000, types.Offset(10); len(l.batches) < 600; at.Offset += span {
		if seed > 0 && random.IntN(15) == 0 {
			size, span = 10<<random.IntN(10), 1<<random.IntN(8)
			at = Position{at.Offset + types.Offset(random.IntN(2)*500), at.Epoch + types.LeaderEpoch(random.IntN(2))}
		}
		l.batches = append(l.batches, batchOf(t, at.Epoch, at.Offset, at.Offset+span, size))
	}
	link := mirrortest.NewLink(t, mirrortest.NewEnv(t, host.Options{Node: mirrortest.NewNode(t, 0)}), "m", l)
	l.pool = NewPool(link, Options{Source: l, Budget: source.NewBudget(testBudget),
		Connections: func() int { return testConnections }, Throttled: func(time.Duration) { l.throttles++ }})
	return l
}

func (*fakeLeader) Config() *source.Config {
	return &source.Config{FetchMaxBytes: 1 << 20, FetchMaxPartitionBytes: 1 << 20}
}

func (*fakeLeader) RoundTrip(types.BrokerID) time.Duration { return testRoundTrip }

func (l *fakeLeader) CloseRanges(types.BrokerID) { l.closes++ }

func (l *fakeLeader) end() types.Offset { return Measure(l.batches[len(l.batches)-1]).End.Offset }

func (l *fakeLeader) FetchRanges(ctx context.Context, _ types.BrokerID, r source.RangeRequest) (*source.FetchAnswer, error) {
	q := r.Partitions[0]
	l.mu.Lock()
	if held := l.pool.Budget.Held(); l.busy[r.Connection] || r.Connection >= testConnections || q.CurrentEpoch != testEpoch || held > l.pool.ceiling() {
		l.t.Errorf("request %+v with connections %v and %d bytes in use", r, l.busy, held)
	}
	l.busy[r.Connection] = true
	l.mu.Unlock()
	host.Sleep(ctx, testRoundTrip+time.Duration(q.Offset%13)*time.Millisecond)
	first := sort.Search(len(l.batches), func(i int) bool { return Measure(l.batches[i]).End.Offset > q.Offset })
	records := slices.Clone(l.batches[first])
	for _, b := range l.batches[first+1:] {
		records = append(records, b[:min(len(b), max(int(q.MaxBytes)-len(records), 0))]...)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.busy, r.Connection)
	l.requests, l.bytes = l.requests+1, l.bytes+int64(len(records))
	a := &source.FetchAnswer{Version: 13, RecordBytes: int64(len(records)), Partitions: []source.FetchedPartition{{Records: records, HighWatermark: l.end()}}}
	if l.fault != nil && first > len(l.batches)/2 {
		return a, l.fault(a)
	}
	return a, nil
}

func (l *fakeLeader) open() *Stream {
	return l.pool.Open(source.FetchPartition{CurrentEpoch: testEpoch}, Measure(l.batches[0]), l.end())
}

// copyLog reads a stream to its end, checks that it got a prefix of the log, and reports whether it got all.
func (l *fakeLeader) copyLog() bool {
	s, copied := l.open(), slices.Clone(l.batches[0])
	for at, chunks := Measure(copied).End, make(chan *Chunk); ; {
		s.Read(at, func(c *Chunk) { chunks <- c })
		c := <-chunks
		if c == nil {
			break
		}
		copied, at = append(copied, c.Records...), Measure(c.Records).End
	}
	rest, ok := bytes.CutPrefix(slices.Concat(l.batches...), copied)
	if !ok {
		l.t.Error("the copy differs from the log")
	}
	return len(rest) == 0
}

func (l *fakeLeader) mustBecomeIdle() {
	time.Sleep(3 * idleTimeout) // virtual time
	synctest.Wait()
	if held := l.pool.Budget.Held(); held != 0 || l.closes != 1 {
		l.t.Errorf("%d bytes are still held; connections were closed %d times", held, l.closes)
	}
}

func TestStreamsCopyIrregularLogsExactly(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			l := newLeader(t, seed)
			var streams sync.WaitGroup
			for range 1 + seed%3 {
				streams.Go(func() {
					if !l.copyLog() {
						t.Errorf("seed %d: the stream ended early", seed)
					}
				})
			}
			streams.Wait()
			l.mustBecomeIdle()
		})
	}
}

func TestRangesShareRoundTripsAndWasteLittle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, began := newLeader(t, 0), time.Now()
		l.copyLog()
		trips, size := int(time.Since(began)/testRoundTrip), int64(len(slices.Concat(l.batches...)))
		if trips > l.requests/4 || l.bytes > size*11/10 {
			t.Errorf("%d requests in %d round trips fetched %d bytes for a log of %d", l.requests, trips, l.bytes, size)
		}
	})
}

func TestThrottleHoldsAndLeavesRoomForLivePartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rate = 50_000
		l, began := newLeader(t, 0), time.Now()
		link := l.pool.link
		link.Throttle.Set(rate)
		l.fault = func(*source.FetchAnswer) error {
			ctx, cancel := context.WithTimeout(link.Ctx, time.Nanosecond)
			defer cancel()
			if !link.Throttle.Wait(ctx) {
				t.Error("a live partition would wait for the throttle")
			}
			return nil
		}
		whole := l.copyLog()
		if got := float64(l.bytes) / time.Since(began).Seconds(); !whole || got > rate || got < 0.9*rate {
			t.Errorf("%.0f bytes/s; complete: %v", got, whole)
		}
	})
}

func TestAnyFaultEndsTheStream(t *testing.T) {
	partition := func(f func(*source.FetchedPartition)) func(*source.FetchAnswer) error {
		return func(a *source.FetchAnswer) error { f(&a.Partitions[0]); return nil }
	}
	for name, fault := range map[string]func(*source.FetchAnswer) error{
		"connection": func(*source.FetchAnswer) error { return errors.New("reset") },
		"fenced":     partition(func(p *source.FetchedPartition) { p.Code = source.CodeFencedLeaderEpoch }),
		"diverging":  partition(func(p *source.FetchedPartition) { p.Diverging = &source.EpochEnd{} }),
		"empty":      partition(func(p *source.FetchedPartition) { p.Records = nil }),
		"old format": partition(func(p *source.FetchedPartition) { p.Converted = []batch.Range{{}} }),
		"log start":  partition(func(p *source.FetchedPartition) { p.LogStart = p.HighWatermark }),
		"quota": func(a *source.FetchAnswer) error {
			*a = source.FetchAnswer{Withheld: true, Throttle: time.Second}
			return nil
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLeader(t, 0)
			l.fault = fault
			whole := l.copyLog()
			if l.mustBecomeIdle(); whole || (l.throttles > 0) != (name == "quota") {
				t.Errorf("%s: complete %v, %d throttles reported", name, whole, l.throttles)
			}
		})
	}
}

func TestAStreamWithoutAReaderFreesItsMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t, 0)
		l.open()
		if l.mustBecomeIdle(); l.bytes == 0 || l.bytes > testBudget {
			t.Errorf("%d bytes were read ahead", l.bytes)
		}
	})
}

func TestARangeMustContinueTheLog(t *testing.T) {
	at := Position{10, 3}
	b := func(epoch types.LeaderEpoch, base, next types.Offset) []byte { return batchOf(t, epoch, base, next, 1) }
	for _, c := range []struct {
		name    string
		from    Position
		version int16
		records []byte
		want    bool
	}{
		{"same epoch", Position{12, -1}, 11, b(3, 10, 15), true},
		{"compacted offsets", Position{10, -1}, 13, b(3, 12, 15), true},
		{"offsets never requested", Position{12, -1}, 13, b(3, 12, 15), false},
		{"other batch boundary", Position{8, -1}, 13, b(3, 8, 15), false},
		{"new epoch, unchecked", Position{10, -1}, 13, b(4, 10, 15), false},
		{"new epoch, checked by the source", at, 12, b(4, 10, 15), true},
		{"new epoch, source cannot check", at, 11, b(4, 10, 15), false},
		{"new epoch after our last batch", Position{5, -1}, 13, append(b(3, 5, 10), b(4, 10, 15)...), true},
		{"diverged below our end", Position{5, -1}, 13, append(b(4, 5, 10), b(4, 10, 15)...), false},
	} {
		r := fetchRange{from: c.from, sample: Measure(c.records), response: &source.FetchAnswer{Version: c.version, Partitions: []source.FetchedPartition{{Records: c.records}}}}
		if records, got := r.after(at); got != c.want || got && Measure(records).batches != 1 {
			t.Errorf("%s: continues %v with %d batches", c.name, got, Measure(records).batches)
		}
	}
}

func TestWindowFollowsTheLink(t *testing.T) {
	w := window{initialConnections, initialRangeBytes}
	for transfer, want := range map[time.Duration]window{time.Millisecond: {16, maxRangeBytes}, 5 * time.Second: {1, minRangeBytes}} {
		for range 20 {
			w.observe(w.bytes, transfer, 16)
		}
		if w != want {
			t.Errorf("responses of %v lead to %+v, want %+v", transfer, w, want)
		}
	}
}
