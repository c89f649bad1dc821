package repair

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
	"tidemark/internal/storage/vfs"
)

// pair is an upstream log whose cleaner keeps tombstones and markers for no time, and a copy of it.
type pair struct {
	t              *testing.T
	rand           *rand.Rand
	upstream, copy *log.Log
	// want is the last committed value of each key, and pending the writes of open transactions.
	want    map[string]string
	pending map[types.ProducerID]map[string]*string
	// beforeFetch runs before each fetch of a comparison.
	beforeFetch func()
	// local makes the upstream a leader in the same cluster, and empty has its next response carry no batches.
	local, empty bool
}

func newPair(t *testing.T, seed uint64) *pair {
	open := func() *log.Log {
		c := log.DefaultConfig()
		c.SegmentBytes, c.Compact, c.DeleteRetentionMs, c.TimestampAfterMaxMs = 400, true, 0, -1
		l, _, err := log.Open(log.Options{FS: vfs.NewMem(), Dir: "t-0", Config: c})
		must(t, err)
		t.Cleanup(l.CloseUnclean)
		return l
	}
	p := &pair{t: t, rand: rand.New(rand.NewPCG(seed, 0)), upstream: open(), copy: open(), want: map[string]string{},
		pending: map[types.ProducerID]map[string]*string{}, beforeFetch: func() {}}
	must(t, p.upstream.AssignEpoch(1))
	return p
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (p *pair) append(raw []byte) {
	_, err := p.upstream.AppendAsLeader(raw, 1, log.LeaderAppend{Origin: log.OriginCoordinator})
	must(p.t, err)
	p.upstream.SetHighWatermark(p.upstream.View().LogEnd)
}

// put writes a value or a tombstone, in a transaction unless the producer is 0.
func (p *pair) put(producer types.ProducerID, key string, tombstone bool) {
	o, value := batch.BuilderOptions{}, fmt.Sprint(p.upstream.View().LogEnd)
	if producer != 0 {
		o.Transactional, o.Producer = true, &batch.Producer{ID: producer}
	}
	b, writes := batch.NewBuilder(o), map[string]*string{key: &value}
	if tombstone {
		b.Append(0, []byte(key), nil)
		writes[key] = nil
	} else {
		b.Append(0, []byte(key), []byte(value))
	}
	raw, err := b.Build()
	must(p.t, err)
	p.append(raw)
	if producer == 0 {
		p.commit(writes)
	} else if p.pending[producer] == nil {
		p.pending[producer] = writes
	} else {
		maps.Copy(p.pending[producer], writes)
	}
}

func (p *pair) commit(writes map[string]*string) {
	for key, value := range writes {
		if delete(p.want, key); value != nil {
			p.want[key] = *value
		}
	}
}

func (p *pair) end(producer types.ProducerID, kind batch.MarkerKind) {
	p.append(batch.NewMarker(kind, producer, 0, 0, 0))
	if kind == batch.Commit {
		p.commit(p.pending[producer])
	}
	delete(p.pending, producer)
}

// write makes random writes and ends their transactions. Each producer has its own keys.
func (p *pair) write(n int) {
	for range n {
		producer := types.ProducerID(p.rand.IntN(3))
		p.put(producer, fmt.Sprint(producer, "-", p.rand.IntN(6)), p.rand.IntN(3) == 0)
		if producer != 0 && p.rand.IntN(2) == 0 {
			p.end(producer, []batch.MarkerKind{batch.Commit, batch.Abort}[p.rand.IntN(2)])
		}
	}
}

// clean runs the upstream's cleaner often enough to remove tombstones and markers.
func (p *pair) clean() {
	for range 3 {
		p.put(0, "filler", false)
		must(p.t, p.upstream.Roll())
		p.put(0, "filler", false)
		c, err := p.upstream.StartCompaction(0, log.CompactionLimits{})
		must(p.t, err)
		if c != nil {
			_, err = p.upstream.FinishCompaction(c, c.Run(p.t.Context()))
			must(p.t, err)
		}
	}
}

func (p *pair) catchUp() {
	for end := p.upstream.View().LogEnd; p.copy.View().LogEnd < end; {
		raw, err := logread.Read(p.upstream, p.copy.View().LogEnd, end, 200)
		must(p.t, errors.Join(err, p.copy.NoteGaps(raw, true)))
		a, err := p.copy.AppendAsFollower(raw, 1)
		must(p.t, errors.Join(err, a.StoppedBy))
		p.copy.SetHighWatermark(a.NextOffset)
	}
}

func (p *pair) FetchAt(_ context.Context, _ types.BrokerID, ask source.FetchPartition) (*source.FetchedPartition, *source.FetchAnswer, error) {
	p.beforeFetch()
	v := p.upstream.View()
	if ask.Offset >= p.copy.View().LogStart && ask.LastEpoch != 1 || !ask.OmitLastEpoch {
		p.t.Errorf("messages in old formats would get the wrong leader epoch, or the fetch could diverge: %+v", ask)
	}
	got := &source.FetchedPartition{HighWatermark: v.HighWatermark, LastStable: v.LastStable}
	var err error
	switch {
	case p.empty:
		p.empty = false
	case ask.Offset < v.LogStart:
		got.Code = source.CodeOffsetOutOfRange
	default:
		got.Records, err = logread.Read(p.upstream, ask.Offset, v.HighWatermark, 100+p.rand.IntN(300))
	}
	return got, &source.FetchAnswer{}, err
}

func (p *pair) ListOffsets(_ context.Context, _ types.BrokerID, q []source.OffsetQuery) (map[types.TopicPartition]source.OffsetAnswer, error) {
	return map[types.TopicPartition]source.OffsetAnswer{q[0].TopicPartition: {Offset: p.upstream.View().LogStart}}, nil
}

// check runs one comparison, and a repair if need be.
func (p *pair) check(ctx context.Context) (Result, error) {
	j := job{log: p.copy, up: Upstream{Local: p.local}, check: p.copy.BeginCheck(), Replica: Replica{
		Client: p, Pace: func(context.Context, int) {},
		Own: func(f func(*log.Log, Upstream) error) error { return f(p.copy, Upstream{}) },
	}}
	err := j.run(ctx)
	return j.Result, err
}

// committed is what a read_committed consumer ends up with, as Kafka's clients compute it.
func (p *pair) committed(l *log.Log) map[string]string {
	v, got := l.View(), map[string]string{}
	aborted, inAborted := l.AbortedTxns(v.LogStart, v.LastStable), map[types.ProducerID]bool{}
	for at := v.LogStart; at < v.LastStable; {
		raw, err := logread.Read(l, at, v.LogEnd, 1)
		must(p.t, err)
		h, err := batch.ParseHeader(raw)
		must(p.t, err)
		at = h.NextOffset()
		aborted = slices.DeleteFunc(aborted, func(a log.AbortedTxn) bool {
			inAborted[a.ProducerID] = inAborted[a.ProducerID] || a.FirstOffset < at
			return a.FirstOffset < at
		})
		if m, err := batch.ParseMarker(raw); err == nil && m.Kind == batch.Abort {
			inAborted[h.ProducerID] = false
		}
		for it := batch.Records(raw, nil); !h.IsControl() && !inAborted[h.ProducerID] && it.Next(); {
			if delete(got, string(it.Record.Key)); it.Record.Value != nil {
				got[string(it.Record.Key)] = string(it.Record.Value)
			}
		}
	}
	return got
}

// finish ends all transactions and copies the rest.
func (p *pair) finish() {
	for _, producer := range slices.Sorted(maps.Keys(p.pending)) {
		p.end(producer, batch.Commit)
	}
	p.catchUp()
}

func TestARepairedCopyReadsLikeItsUpstream(t *testing.T) {
	wrong := 0
	for seed := range uint64(150) {
		p := newPair(t, seed)
		p.write(25)
		p.catchUp()
		p.write(15)
		p.clean()
		p.finish()
		if !maps.Equal(p.committed(p.copy), p.want) {
			if wrong++; !p.copy.Unchecked() {
				t.Fatalf("seed %d: the copy is wrong and not marked", seed)
			}
		}
		// The upstream removes more tombstones and markers while the repair reads it.
		rounds := 6
		p.beforeFetch = func() {
			if rounds > 0 && p.rand.IntN(4) == 0 {
				rounds--
				p.write(3)
				p.catchUp()
				p.clean()
				p.catchUp()
			}
		}
		for p.copy.Unchecked() {
			if _, err := p.check(t.Context()); !errors.Is(err, log.ErrCheckOvertaken) {
				must(t, err)
			}
		}
		p.finish()
		if got := p.committed(p.copy); !maps.Equal(got, p.want) {
			t.Fatalf("seed %d: the copy reads %v, the upstream %v", seed, got, p.want)
		}
	}
	if wrong < 25 {
		t.Errorf("only %d copies were wrong before the repair", wrong)
	}
}

// missedTombstone returns a pair whose copy has a deleted key.
func missedTombstone(t *testing.T) *pair {
	p := newPair(t, 1)
	p.put(0, "stays", false)
	p.put(0, "gone", false)
	p.catchUp()
	p.put(0, "gone", true)
	p.clean()
	p.catchUp()
	return p
}

func TestATombstoneThatExpiresDuringTheDownloadIsNotMissed(t *testing.T) {
	for cleanAt := range 40 {
		p := missedTombstone(t)
		p.put(0, "late", false)
		for i := range 10 {
			p.put(0, fmt.Sprint("between", i), false)
		}
		p.put(0, "late", true)
		p.catchUp()
		fetches := 0
		p.beforeFetch = func() {
			if fetches++; fetches == cleanAt {
				p.clean()
				p.catchUp()
			}
		}
		for p.copy.Unchecked() {
			if _, err := p.check(t.Context()); !errors.Is(err, log.ErrCheckOvertaken) {
				must(t, err)
			}
		}
		if got := p.committed(p.copy); !maps.Equal(got, p.want) {
			t.Fatalf("cleaned before fetch %d: the copy reads %v, the upstream %v", cleanAt, got, p.want)
		}
	}
}

func TestAnEqualCopyIsNotDownloaded(t *testing.T) {
	p := newPair(t, 1)
	p.write(80)
	p.finish()
	p.clean()
	p.copy = newPair(t, 1).copy
	p.catchUp()
	if !p.copy.Unchecked() {
		t.Fatal("a copy of a compacted log, made in many fetches, is not marked")
	}
	if r, err := p.check(t.Context()); err != nil || r.Repaired || p.copy.Unchecked() {
		t.Errorf("%+v, %v, unchecked: %v", r, err, p.copy.Unchecked())
	}
}

func TestTheOldCopyStaysUntilNewerValuesHaveArrived(t *testing.T) {
	p := missedTombstone(t)
	p.put(0, "stays", false)
	p.clean()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // the wait for the newer value ends at once
	if _, err := p.check(ctx); err == nil || !p.copy.Unchecked() || p.committed(p.copy)["stays"] != "0" {
		t.Errorf("%v, unchecked: %v, the copy reads %v", err, p.copy.Unchecked(), p.committed(p.copy))
	}
}

func TestRecordsBelowTheUpstreamLogStartAreKept(t *testing.T) {
	p := missedTombstone(t)
	_, err := p.upstream.DeleteRecords(1)
	must(t, err)
	r, err := p.check(t.Context())
	if got := p.committed(p.copy); err != nil || !r.Repaired || !maps.Equal(got, p.want) {
		t.Errorf("%+v, %v, the copy reads %v, want %v", r, err, got, p.want)
	}
}

func TestAKeptTransactionWithoutAMarkerStaysUnchecked(t *testing.T) {
	p := newPair(t, 1)
	p.put(1, "unknown", false)
	p.catchUp()
	must(t, p.upstream.Roll())
	p.end(1, batch.Abort)
	_, deleted := p.upstream.DeleteRecords(1)
	_, removed := p.upstream.EnforceLimits(0, log.Limits{})
	must(t, errors.Join(deleted, removed))
	p.clean()
	p.catchUp()
	if _, err := p.check(t.Context()); !errors.Is(err, log.ErrMarkerLost) || !p.copy.Unchecked() {
		t.Errorf("%v, unchecked: %v", err, p.copy.Unchecked())
	}
}

func TestAnotherTopicsRecordsReplaceNothing(t *testing.T) {
	p, other := missedTombstone(t), newPair(t, 1)
	for range 20 {
		other.put(0, "other", false)
	}
	before := p.committed(p.copy)
	p.upstream = other.upstream
	if _, err := p.check(t.Context()); !errors.Is(err, ErrOtherRecords) || !maps.Equal(p.committed(p.copy), before) {
		t.Errorf("%v, the copy reads %v", err, p.committed(p.copy))
	}
}

// keepBelow deletes the upstream's segments below its log end, which the copy keeps.
func (p *pair) keepBelow() {
	p.catchUp()
	must(p.t, p.upstream.Roll())
	_, deleted := p.upstream.DeleteRecords(p.upstream.View().LogEnd)
	_, removed := p.upstream.EnforceLimits(0, log.Limits{})
	must(p.t, errors.Join(deleted, removed))
}

func TestARepairDoesNotChangeWhatBecameOfKeptRecords(t *testing.T) {
	for name, c := range map[string]struct {
		producer types.ProducerID // of the kept record
		then     func(*pair)
	}{
		"deleted":               {0, func(p *pair) { p.put(0, "kept", true) }},
		"deleted and committed": {0, func(p *pair) { p.put(1, "kept", true); p.end(1, batch.Commit) }},
		"deleted and aborted":   {0, func(p *pair) { p.put(1, "kept", true); p.end(1, batch.Abort) }},
		"committed":             {1, func(p *pair) { p.end(1, batch.Commit); p.put(1, "next", false); p.end(1, batch.Abort) }},
		"aborted":               {1, func(p *pair) { p.end(1, batch.Abort); p.put(1, "next", false); p.end(1, batch.Commit) }},
	} {
		p := newPair(t, 1)
		p.put(0, "stays", false)
		p.put(c.producer, "kept", false)
		p.keepBelow()
		c.then(p)
		p.put(0, "gone", false)
		p.catchUp()
		p.put(0, "gone", true)
		p.clean()
		p.catchUp()
		r, err := p.check(t.Context())
		if got := p.committed(p.copy); err != nil || !r.Repaired || !maps.Equal(got, p.want) {
			t.Errorf("%s: %+v, %v, the copy reads %v, want %v", name, r, err, got, p.want)
		}
	}
}

func TestOneEmptyResponseRemovesNoRecords(t *testing.T) {
	for emptyAt := range 20 {
		p := missedTombstone(t)
		fetches := 0
		p.local, p.beforeFetch = true, func() {
			p.empty = fetches == emptyAt
			fetches++
		}
		_, err := p.check(t.Context())
		if got := p.committed(p.copy); err != nil || !maps.Equal(got, p.want) {
			t.Errorf("fetch %d is empty: %v, the copy reads %v, want %v", emptyAt, err, got, p.want)
		}
	}
}
