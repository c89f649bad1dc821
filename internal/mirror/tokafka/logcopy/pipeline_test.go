package logcopy

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// busyLog has runs of small transactions of two producers, a few plain batches, and gaps of up to maxGap offsets.
func busyLog(r *rand.Rand, maxGap int) *memoryLog {
	m := new(memoryLog)
	for n := range 120 {
		switch producer, kind := types.ProducerID(1+r.IntN(2)), r.IntN(30); {
		case kind == 0:
			m.marker(producer, batch.Abort)
		case kind < 3:
			m.data(0, fmt.Sprint(n), "", "plain")
		case kind < 14:
			m.marker(producer, batch.Commit)
		default:
			m.data(producer, fmt.Sprint(n))
		}
		m.end += types.Offset(r.IntN(2) * r.IntN(maxGap+1))
	}
	return m.marker(1, batch.Commit).marker(2, batch.Commit)
}

// compact removes the filler records, which must be aborted.
func (m *memoryLog) compact(t *testing.T) {
	for _, r := range m.visible(0) {
		if r[4:6] == "  " && !strings.HasSuffix(r, batch.Abort.String()) {
			t.Fatalf("the filler record %q is not aborted", r)
		}
	}
	m.batches = slices.DeleteFunc(m.batches, func(raw []byte) bool {
		it := batch.Records(raw, nil)
		return it.Next() && string(it.Record.Key) == string(fillerKey)
	})
}

func TestPipelinedCopyIsExactThroughRejectionsAndCrashes(t *testing.T) {
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 2))
		local, k := busyLog(r, int(seed%3)), newFake(t, r)
		for c := newCopy(meta.ReturnPartition{}); c.Verified.Clean != local.end; {
			if r.IntN(3) == 0 {
				c = newCopy(meta.ReturnPartition{})
			}
			c.Pipelined = true
			if err := copyTo(c, k, local, local.end); err != nil && !errors.Is(err, errLost) {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		if got, want := k.visible(0), local.visible(0); !slices.Equal(got, want) {
			t.Fatalf("seed %d:\n got %q\nwant %q", seed, got, want)
		}
		if tail, err := FindTail(k.log(), local.log(), History{}); err != nil || tail.Offset != k.end {
			t.Fatalf("seed %d: a later return finds a tail at %d of %d: %v", seed, tail.Offset, k.end, err)
		}
	}
}

func commits(n int) *memoryLog {
	m := new(memoryLog)
	for i := range n {
		m.data(1, fmt.Sprint(i)).marker(1, batch.Commit)
	}
	return m
}

func TestRunOfTransactionsTakesThreeRoundTrips(t *testing.T) {
	w, err := MeasureWork(commits(20).log(), 0, 1000)
	if err != nil || w.Waits != 2 || w.Transactions != 1 || w.Markers != 19 || w.Batches != 20 {
		t.Errorf("%+v: %v", w, err)
	}
}

// timedKafka measures the longest transaction. It is slower than the rehearsal by a factor.
type timedKafka struct {
	*rehearsal
	slower  time.Duration
	begun   map[types.ProducerID]time.Duration
	longest time.Duration
}

func (k *timedKafka) Elapsed() time.Duration { return k.slower * k.rehearsal.Elapsed() }

func (k *timedKafka) Begin(l *writeback.LogState) (types.ProducerID, int16, error) {
	id, epoch, err := k.rehearsal.Begin(l)
	k.begun[id] = k.Elapsed()
	return id, epoch, err
}

func (k *timedKafka) End(m batch.Marker) error {
	k.longest = max(k.longest, k.Elapsed()-k.begun[m.ProducerID])
	return k.rehearsal.End(m)
}

// bulkKafka fills a long gap at once, because checking each marker would take too long.
type bulkKafka struct{ fakeKafka }

func (k bulkKafka) Fill(l *writeback.LogState, n types.Offset) (types.Offset, error) {
	for range n {
		m := FillerMarker(l, k.producers, k.end)
		k.add(batch.NewMarker(m.Kind, m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch, 0))
	}
	return n, nil
}

func TestMergedTransactionEndsBeforeItTimesOut(t *testing.T) {
	for name, addDelay := range map[string]func(*memoryLog){
		"short gaps":                func(m *memoryLog) { m.end++ },
		"long gaps":                 func(m *memoryLog) { m.end += pipelinedFillers + 1 },
		"plain records":             func(m *memoryLog) { m.data(0, "plain") },
		"another producer's aborts": func(m *memoryLog) { m.data(2, "b").marker(2, batch.Abort) },
	} {
		local := new(memoryLog)
		for range 600 {
			addDelay(local.data(1, "a").marker(1, batch.Commit))
		}
		t.Run(name, func(t *testing.T) { requireTimelyCopy(t, local.data(0, "last"), false) })
	}
}

func TestOverdueTransactionIsNotCommittedWhereAnotherReplicaHasARecord(t *testing.T) {
	leader, follower := commits(10), commits(10)
	for range 100 {
		leader.data(0, "plain").end++
		follower.data(0, "plain").data(0, "compacted")
	}
	leader.data(1, "a").marker(1, batch.Commit)
	follower.data(1, "a").marker(1, batch.Commit)
	k, c := newFake(t, nil), newPipelinedCopy(false)
	c.Compacted = true
	if err := c.Write(k, leader.logInOneRead()); err != nil {
		t.Fatal(err)
	}
	if err := c.Verify(k, k.log(), follower.log()); err != nil {
		t.Error(err)
	}
}

func TestTransactionOfFillerRecordsEndsBeforeItTimesOut(t *testing.T) {
	t.Run("transactions that cannot be merged", func(t *testing.T) {
		local := new(memoryLog)
		for id := range types.ProducerID(400) {
			local.data(1+id, "a").marker(1+id, batch.Commit)
			local.end += types.Offset(1 + id%3)
		}
		requireTimelyCopy(t, local.data(0, "last"), true)
	})
	t.Run("plain records", func(t *testing.T) {
		local := new(memoryLog).data(0, "plain")
		plain := local.batches[0]
		for range 20_000 {
			local.add(plain)
			local.end++
		}
		requireTimely(t, local.data(0, "last"), true)
	})
}

// Kafka's clock has run for an unknown time.
func TestResumedWriterDoesNotProlongATransaction(t *testing.T) {
	local, k, c := commits(10), newFake(t, nil), newPipelinedCopy(false)
	for _, end := range []types.Offset{1, 2} {
		if err := c.writeWhile(k, local.logInOneRead(), func() bool { return c.Written.Next < end }); err != nil {
			t.Fatal(err)
		}
	}
	if len(c.Written.Open) > 0 {
		t.Error("the transaction is still open after its commit's offset")
	}
}

// logInOneRead lets the writer look as far ahead as it can.
func (m *memoryLog) logInOneRead() Log {
	l := m.log()
	l.Read = func(types.Offset) ([]byte, error) { return slices.Concat(m.batches...), nil }
	return l
}

func newPipelinedCopy(fillerRecords bool) *Copy {
	c := newCopy(meta.ReturnPartition{})
	c.Pipelined = true
	c.FillerRecords = fillerRecords
	c.Written, c.Verified = writeback.NewLogState(0), writeback.NewLogState(0)
	return c
}

// requireTimely requires transactions that span many round trips, but end within 40 seconds, also if a quota slows Kafka down.
func requireTimely(t *testing.T, local *memoryLog, fillerRecords bool) {
	for _, slower := range []time.Duration{1, 10} {
		timed := &timedKafka{rehearsal: &rehearsal{Forecast: new(writeback.Forecast)}, slower: slower}
		timed.begun = map[types.ProducerID]time.Duration{}
		if err := newPipelinedCopy(fillerRecords).Write(timed, local.logInOneRead()); err != nil {
			t.Fatal(err)
		}
		if timed.longest < 2400*time.Millisecond || timed.longest > 40*time.Second {
			t.Errorf("at 1/%d of the speed, the longest transaction takes %s", slower, timed.longest)
		}
	}
}

// requireTimelyCopy also requires that the copy is exact.
func requireTimelyCopy(t *testing.T, local *memoryLog, fillerRecords bool) {
	requireTimely(t, local, fillerRecords)
	k, c := bulkKafka{newFake(t, nil)}, newPipelinedCopy(fillerRecords)
	if err := c.Write(k, local.logInOneRead()); err != nil {
		t.Fatal(err)
	}
	if err := c.Verify(k, k.log(), local.logInOneRead()); err != nil {
		t.Fatal(err)
	}
	k.compact(t)
	if !slices.Equal(k.visible(0), local.visible(0)) {
		t.Error("the copy differs")
	}
}

func TestMisplacedBatchIsNeverCommitted(t *testing.T) {
	local, k, c := commits(10), newFake(t, nil), newCopy(meta.ReturnPartition{})
	c.Pipelined, k.deniesMarkers = true, true
	first := copyTo(c, k, local, local.end)
	k.deniesMarkers = false
	var stop *Stop
	if err := copyTo(c, k, local, local.end); first == nil || !errors.As(err, &stop) {
		t.Fatalf("the copy goes on: %v, then %v", first, err)
	}
	if err := c.Close(k, k.log(), local.log(), local.end); err != nil {
		t.Fatal(err)
	}
	for _, r := range k.visible(0) {
		if !strings.HasSuffix(r, batch.Abort.String()) {
			t.Errorf("%q is not aborted", r)
		}
	}
}

func TestAMisplacedBatchIsFoundAfterItsMarkerWasRemovedHere(t *testing.T) {
	k := newFake(t, nil)
	if err := copyTo(newCopy(meta.ReturnPartition{}), k, new(memoryLog).data(1, "a").data(1, "b"), 2); err != nil {
		t.Fatal(err)
	}
	var stop *Stop
	misplaced := new(memoryLog).data(1, "a", "").data(1, "b").marker(1, batch.Commit)
	if err := copyTo(newCopy(meta.ReturnPartition{}), k, misplaced, misplaced.end); !errors.As(err, &stop) || k.log().End != 2 {
		t.Fatalf("the copy continues to %q: %v", k.visible(0), err)
	}
	compacted := new(memoryLog).data(1, "a", "").data(1, "c").marker(1, batch.Commit)
	if err := copyTo(newCopy(meta.ReturnPartition{}), k, compacted, compacted.end); err != nil {
		t.Errorf("a record that was compacted away stops the copy: %v", err)
	}
}

func TestAMisplacedBatchIsFoundBehindARecordThatWasRemovedHere(t *testing.T) {
	k, atKafka := newFake(t, nil), new(memoryLog)
	for _, value := range []string{"a", "x", "b"} {
		atKafka.data(1, value)
		if err := copyTo(newCopy(meta.ReturnPartition{}), k, atKafka, atKafka.end); err != nil {
			t.Fatal(err)
		}
	}
	var stop *Stop
	local := new(memoryLog).data(1, "a", "", "").data(1, "b").marker(1, batch.Commit)
	if err := copyTo(newCopy(meta.ReturnPartition{}), k, local, local.end); !errors.As(err, &stop) || k.log().End != 3 {
		t.Fatalf("the copy continues to %q: %v", k.visible(0), err)
	}
}

func TestNoBatchLandsInAGapWhoseFillersWereRejected(t *testing.T) {
	begun := func() *memoryLog { return new(memoryLog).data(1, "a", "", "") }
	for name, local := range map[string]*memoryLog{
		"the record follows the gap": begun().data(1, "b").marker(1, batch.Commit),
		"a marker is between them":   begun().marker(2, batch.Abort).data(1, "b").marker(1, batch.Commit),
	} {
		k, c := newFake(t, nil), newCopy(meta.ReturnPartition{})
		c.Pipelined, k.deniesMarkers = true, true
		if err := copyTo(c, k, local, local.end); !errors.Is(err, errLost) {
			t.Fatalf("%s: the first attempt ends with %v", name, err)
		}
		k.deniesMarkers = false
		if err := copyTo(c, k, local, local.end); err != nil || !slices.Equal(k.visible(0), local.visible(0)) {
			t.Errorf("%s: got %q, %v", name, k.visible(0), err)
		}
	}
}

func TestFillersOfAnEarlierReturnTakeNoRoundTrips(t *testing.T) {
	local := new(memoryLog)
	for range 20 {
		local.data(1, "a").marker(2, batch.Abort)
	}
	w, err := MeasureWork(local.marker(1, batch.Commit).log(), 0, 1000)
	if err != nil || w.Waits != 2 || w.Markers != 20 {
		t.Errorf("%+v: %v", w, err)
	}
}

func TestConsumersSeeNoMisplacedRecordWhenSingleMarkersAreRejected(t *testing.T) {
	const seeds = 150
	stopped := 0
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 4))
		local, k := busyLog(r, int(seed%8)), newFake(t, r)
		k.flapping = true
		c, err := newCopy(meta.ReturnPartition{}), errLost
		c.Pipelined = true
		for errors.Is(err, errLost) {
			err = copyTo(c, k, local, local.end)
		}
		want := local.visible(0)
		if err == nil && !slices.Equal(k.visible(0), want) {
			t.Fatalf("seed %d:\n got %q\nwant %q", seed, k.visible(0), want)
		}
		if err != nil {
			stopped++
		}
		k.faults = nil
		if err := c.Close(k, k.log(), local.log(), local.end); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		for _, record := range k.visible(0) {
			if !strings.HasSuffix(record, batch.Abort.String()) && !slices.Contains(want, record) {
				t.Fatalf("seed %d: only Kafka has %q: %v", seed, record, err)
			}
		}
	}
	if stopped == 0 || stopped == seeds {
		t.Errorf("%d of %d copies have stopped, so only one outcome was tested", stopped, seeds)
	}
}

func TestCopyContinuesAfterAFillerInTheMiddleWasRejected(t *testing.T) {
	run := new(memoryLog).data(1, "a").marker(2, batch.Abort).marker(2, batch.Abort).marker(1, batch.Commit).marker(2, batch.Abort)
	for range 2 * shortestRun {
		run.data(1, "b").marker(1, batch.Commit)
	}
	for name, local := range map[string]*memoryLog{"a gap": logOf("a", "", "", "", "", "b"), "a run of commits": run} {
		k := newFake(t, nil)
		if err := copyTo(newCopy(meta.ReturnPartition{}), k, local, 1); err != nil {
			t.Fatal(err)
		}
		k.accept(FillerMarker(&writeback.LogState{}, producers, 4)) // those for offsets 1 to 3 were rejected
		c := newCopy(meta.ReturnPartition{})
		c.Pipelined = true
		if err := copyTo(c, k, local, local.end); err != nil || !slices.Equal(k.visible(0), local.visible(0)) {
			t.Errorf("%s: got %q, %v", name, k.visible(0), err)
		}
	}
}

func TestNewLeaderHasCompactedTheRestOfARun(t *testing.T) {
	k, c, steps := newFake(t, nil), newCopy(meta.ReturnPartition{}), 0
	c.Pipelined, c.Written = true, writeback.NewLogState(0)
	if err := c.writeWhile(k, commits(10).log(), func() bool { steps++; return steps <= 4 }); err != nil {
		t.Fatal(err)
	}
	next := commits(2)
	next.end = 20
	next.data(1, "aborted").marker(1, batch.Abort)
	err := copyTo(newCopy(meta.ReturnPartition{}), k, next, next.end)
	if err != nil || !slices.Equal(k.visible(0), next.visible(0)) {
		t.Errorf("got %q, %v", k.visible(0), err)
	}
}

func TestFillerRecordsLeaveTheLiveRecordsAtTheirOffsets(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 3))
		local, k := busyLog(r, 25), newFake(t, r)
		local.end += 3
		local.data(0, "newest")
		sparse, err := FindSparse(local.log(), 1000)
		if err != nil || sparse != local.end-2 {
			t.Fatalf("seed %d: the sparse part ends at %d of %d: %v", seed, sparse, local.end, err)
		}
		plan := meta.ReturnPartition{ClientPartition: meta.ClientPartition{Sparse: sparse}}
		for err = errLost; errors.Is(err, errLost); {
			c := newCopy(plan)
			c.FillerRecords, c.Pipelined = true, seed%2 == 0
			err = c.WriteSparse(k, k.log(), local.log())
		}
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		k.faults, k.producers = nil, producers.Sparse()
		c := newCopy(plan)
		c.Producers = k.producers
		for round := range 3 {
			if round == 2 {
				k.compact(t)
			}
			if cleaned, err := c.Clean(k, k.log(), local.log()); err != nil || cleaned != (round == 2) {
				t.Fatalf("seed %d, round %d: cleaned %t: %v", seed, round, cleaned, err)
			}
		}
		err = copyTo(c, k, local, local.end)
		if got, want := k.visible(0), local.visible(0); err != nil || !slices.Equal(got, want) {
			t.Fatalf("seed %d: %v\n got %q\nwant %q", seed, err, got, want)
		}
	}
}

func copyInTurns(t *testing.T, c *Copy, k fakeKafka, local Log) (turns int) {
	for err := ErrTurnOver; err != nil; turns++ {
		steps := 0
		c.IsTurnOver = func() bool { steps++; return steps > 3 }
		err = c.Resume(k, k.log(), local)
		if err == nil {
			err = c.Write(k, local)
		}
		if err != nil && !errors.Is(err, ErrTurnOver) {
			t.Fatal(err)
		}
		if len(c.Written.Open) > 0 && !c.NeverTimesOut {
			t.Fatalf("a transaction could time out at offset %d", k.end)
		}
	}
	return turns
}

func TestCopyIsExactInTurns(t *testing.T) {
	for seed := range uint64(60) {
		local, k := busyLog(rand.New(rand.NewPCG(seed, 3)), 0), newFake(t, nil)
		c := newCopy(meta.ReturnPartition{})
		c.Pipelined, c.NeverTimesOut, c.Compacted = true, seed%2 == 0, false
		if turns := copyInTurns(t, c, k, local.log()); turns < 2 && c.NeverTimesOut {
			t.Fatalf("seed %d: the copy has not made way", seed)
		}
		if err := c.Verify(k, k.log(), local.log()); err != nil || !slices.Equal(k.visible(0), local.visible(0)) {
			t.Fatalf("seed %d: %v, and Kafka has %q", seed, err, k.visible(0))
		}
	}
}

func TestNoTurnEndsSoThatATransactionIsCommittedInAGap(t *testing.T) {
	leader, follower := commits(10), commits(10)
	for range 20 {
		leader.data(0, "plain").end++
		follower.data(0, "plain").data(0, "compacted")
	}
	leader.data(1, "a").marker(1, batch.Commit)
	follower.data(1, "a").marker(1, batch.Commit)
	for length := 1; length < 30; length++ {
		k, c, steps := newFake(t, nil), newPipelinedCopy(false), 0
		c.NeverTimesOut = true
		c.IsTurnOver = func() bool { steps++; return steps == length }
		if err := c.Write(k, leader.logInOneRead()); err != nil && !errors.Is(err, ErrTurnOver) {
			t.Fatal(err)
		}
		c.IsTurnOver = nil
		err := errors.Join(c.Resume(k, k.log(), leader.log()), c.Write(k, leader.logInOneRead()))
		c.Verified = writeback.NewLogState(0)
		if err = errors.Join(err, c.Verify(k, k.log(), follower.log())); err != nil {
			t.Errorf("after a turn of %d steps: %v", length, err)
		}
	}
}
