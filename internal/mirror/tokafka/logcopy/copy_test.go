package logcopy

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

func logOf(values ...string) *memoryLog { return new(memoryLog).data(0, values...) }

func newCopy(plan meta.ReturnPartition) *Copy {
	return &Copy{Plan: plan, Producers: producers, Compacted: true, BatchBytes: 140, Progress: func() {}}
}

func copyTo(c *Copy, k fakeKafka, local *memoryLog, end types.Offset) error {
	if err := c.Resume(k, k.log(), local.log()); err != nil {
		return err
	}
	decided := local.log()
	decided.End = end
	if err := c.Write(k, decided); err != nil {
		return err
	}
	return c.Verify(k, k.log(), local.log())
}

func randomLog(r *rand.Rand) *memoryLog {
	m := new(memoryLog)
	for range 40 {
		values := make([]string, 1+r.IntN(5))
		for i := range values {
			if r.IntN(8) > 0 {
				values[i] = fmt.Sprint(r.Int64() >> r.IntN(40))
			}
		}
		if producer := types.ProducerID(r.IntN(4)); producer > 0 && r.IntN(3) == 0 {
			m.marker(producer, batch.MarkerKind(r.IntN(2)))
		} else {
			m.data(producer, values...)
		}
		m.end += types.Offset(r.IntN(8) / 6)
	}
	m.start = types.Offset(r.IntN(2) * r.IntN(40))
	return m.marker(1, batch.Commit).marker(2, batch.Abort).marker(3, batch.Commit)
}

func TestCopyIsExactThroughCrashesAndLostResponses(t *testing.T) {
	for seed := range uint64(150) {
		r := rand.New(rand.NewPCG(seed, 0))
		local, k := randomLog(r), newFake(t, r)
		plan := meta.ReturnPartition{ClientPartition: meta.ClientPartition{Trim: local.start}}
		if seed%2 == 0 {
			k.data(0, "unmirrored", "tail")
			plan = meta.ReturnPartition{Begin: 2, Map: meta.OffsetMap{{From: local.start, To: 2}}}
		}
		for c, end := newCopy(plan), local.start; c.Verified.Clean != local.end+plan.Map.Shift(); {
			if end = min(local.end, end+types.Offset(r.IntN(20))); r.IntN(3) == 0 {
				c = newCopy(plan)
			}
			if err := copyTo(c, k, local, end); err != nil && !errors.Is(err, errLost) {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
		if got, want := k.visible(max(plan.Begin, k.start)), local.visible(local.start); !slices.Equal(got, want) {
			t.Fatalf("seed %d:\n got %q\nwant %q", seed, got, want)
		}
	}
}

func TestAProducersLargeBatchesTakeFewerRequests(t *testing.T) {
	local := new(memoryLog)
	for range 12 {
		local.data(0, slices.Repeat([]string{strings.Repeat("x", 1000)}, 80)...)
	}
	c, k := newCopy(meta.ReturnPartition{}), newFake(t, nil)
	c.BatchBytes = MergedBytes
	if err := copyTo(c, k, local, local.end); err != nil || len(k.batches) != 2 {
		t.Errorf("Kafka has %d batches: %v", len(k.batches), err)
	}
}

func TestCloseLeavesAPrefix(t *testing.T) {
	for seed := range uint64(50) {
		local, k := randomLog(rand.New(rand.NewPCG(seed, 1))), newFake(t, nil)
		plan := meta.ReturnPartition{ClientPartition: meta.ClientPartition{Trim: local.start}}
		err := errors.Join(copyTo(newCopy(plan), k, local, local.start+10), newCopy(plan).Close(k, k.log(), local.log(), local.end))
		if tail, failed := FindTail(k.log(), local.log(), History{}); err != nil || failed != nil || tail.Offset != k.end {
			t.Fatalf("seed %d: the logs agree up to %d of %d: %v, %v", seed, tail.Offset, k.end, err, failed)
		}
	}
}

func TestCopyStopsAtInterference(t *testing.T) {
	for name, c := range map[string]struct {
		at     types.Offset
		harm   func(fakeKafka)
		reason string
	}{
		"equal record of another writer": {2, func(k fakeKafka) { k.data(0, "b") }, Interference},
		"repeated filler":                {2, func(k fakeKafka) { k.add(k.batches[1]) }, Mismatch},
		"timeout in a gap":               {4, func(k fakeKafka) { k.marker(producers.StandIn(0), batch.Abort) }, Mismatch},
		"timeout in place of the commit": {5, func(k fakeKafka) { k.marker(producers.StandIn(0), batch.Abort) }, Mismatch},
		"repeated commit":                {6, func(k fakeKafka) { k.marker(producers.StandIn(0), batch.Commit) }, Mismatch},
		"other content":                  {3, func(k fakeKafka) { k.data(producers.StandIn(0), "x") }, Mismatch},
		"writer in an open transaction":  {4, func(k fakeKafka) { k.data(0, "x") }, Interference},
	} {
		local := logOf("a", "", "b").data(1, "c", "").marker(1, batch.Commit).data(0, "d")
		k, cp := newFake(t, nil), newCopy(meta.ReturnPartition{})
		if err := copyTo(cp, k, local, c.at); err != nil {
			t.Fatal(err)
		}
		c.harm(k)
		end := k.end
		var stop *Stop
		if err := copyTo(cp, k, local, local.end); !errors.As(err, &stop) || stop.Reason != c.reason || k.end != end {
			t.Errorf("%s: %v, and the log grew from %d to %d", name, err, end, k.end)
		}
		err := cp.Close(k, k.log(), local.log(), local.end)
		if open := slices.ContainsFunc(k.visible(0), func(r string) bool { return r[len(r)-5:] == "true " }); err != nil || open {
			t.Errorf("%s: Close left %q: %v", name, k.visible(0), err)
		}
	}
}

func TestNewLeaderHasOtherGaps(t *testing.T) {
	k := newFake(t, nil)
	old := logOf("", "b").data(1, "aborted")
	next := logOf("a", "").data(1, "").marker(1, batch.Abort).data(0, "c")
	err := errors.Join(copyTo(newCopy(meta.ReturnPartition{}), k, old, old.end), copyTo(newCopy(meta.ReturnPartition{}), k, next, next.end))
	if want := logOf("", "b").data(1, "aborted").marker(1, batch.Abort).data(0, "c"); err != nil || !slices.Equal(k.visible(0), want.visible(0)) {
		t.Errorf("got %q, %v", k.visible(0), err)
	}
}

func TestFindTail(t *testing.T) {
	open := func() *memoryLog { return logOf("a").data(1, "b") }
	for name, c := range map[string]struct {
		kafka, local *memoryLog
		want         types.Offset
	}{
		"prefix":                 {logOf("a", "b"), logOf("a", "b", "c"), 2},
		"shorter":                {logOf("a"), logOf("a", "b", "c"), 1},
		"equal ends":             {logOf("a", "b", "x"), logOf("a", "b", "c"), 2},
		"rewritten":              {logOf("a", "x"), logOf("a", "b", "c"), 1},
		"compacted differently":  {logOf("", "b"), logOf("a", "", "c"), 2},
		"tail against a gap":     {logOf("a", "b", "x"), logOf("a", "b", "", "d"), 2},
		"expired tail":           {&memoryLog{start: 3, end: 3}, logOf("a", "b", "c"), 2},
		"aborted on both sides":  {open().marker(1, batch.Abort), open().marker(1, batch.Abort), 3},
		"committed only there":   {open().marker(1, batch.Commit), open().marker(1, batch.Abort), 2},
		"half a copy is no copy": {logOf("a", "b").data(9, "c").marker(9, batch.Abort), logOf("a", "b").data(1, "c", "d").marker(1, batch.Commit), 2},
	} {
		if got, err := FindTail(c.kafka.log(), c.local.log(), History{Trusted: 2}); err != nil || got.Offset != c.want {
			t.Errorf("%s: %d, %v; want %d", name, got.Offset, err, c.want)
		}
	}
}

func TestFindTailAfterCompletedCommits(t *testing.T) {
	open := func() *memoryLog { return new(memoryLog).data(1, "a").data(2, "b").data(3, "c") }
	local := open().marker(1, batch.Commit).marker(2, batch.Commit).marker(3, batch.Abort)
	history := History{Trusted: 3, Mirrored: 3, Completed: map[types.ProducerID]int16{1: 0, 2: 0}}
	for name, c := range map[string]struct {
		kafka *memoryLog
		want  types.Offset
	}{
		"in another order":        {open().marker(2, batch.Commit).marker(1, batch.Commit).marker(3, batch.Abort), 6},
		"another commit is first": {open().marker(3, batch.Commit).marker(1, batch.Commit).marker(2, batch.Commit), 3},
	} {
		if got, err := FindTail(c.kafka.log(), local.log(), history); err != nil || got.Offset != c.want {
			t.Errorf("%s: %d, %v; want %d", name, got.Offset, err, c.want)
		}
	}
}

func TestExportKeepsWhatIsNotHeld(t *testing.T) {
	kafka := logOf("a").data(1, "b").marker(1, batch.Commit).data(0, "c").data(0, "x")
	local := logOf("a", "").marker(1, batch.Commit).data(0, "c", "d")
	var got bytes.Buffer
	if err := ExportMissing(&got, kafka.log(), local.log(), Straddling{Tail: kafka.end}); err != nil || !bytes.Equal(got.Bytes(), slices.Concat(kafka.batches[1], kafka.batches[2], kafka.batches[4])) {
		t.Errorf("exported %d bytes: %v", got.Len(), err)
	}
}

func TestExportKeepsATransactionThatOnlyKafkaCommitted(t *testing.T) {
	shared := func() *memoryLog { return logOf("a").data(1, "b").marker(1, batch.Commit).data(1, "c").data(2, "d") }
	kafka := shared().data(1, "tail").marker(2, batch.Abort).marker(1, batch.Commit).data(0, "tail")
	local := shared().marker(1, batch.Abort).marker(2, batch.Abort)
	var got bytes.Buffer
	found, err := FindStraddling(kafka.log(), 5)
	if err == nil {
		err = ExportMissing(&got, kafka.log().below(found.End), local.log(), found)
	}
	if err != nil || found.End != 8 || !bytes.Equal(got.Bytes(), slices.Concat(kafka.batches[3], kafka.batches[7])) {
		t.Errorf("%+v: exported %d bytes: %v", found, got.Len(), err)
	}
}

func TestExportTailReadsBackOnlyToTheTransactionsBeginnings(t *testing.T) {
	filler := slices.Repeat([]string{"x"}, 3*firstLookBack)
	kafka := logOf("a").data(1, "committed")
	for range 4 {
		kafka.data(0, filler...)
	}
	kafka.marker(1, batch.Commit).data(1, "first half").data(0, filler...)
	tail := kafka.end
	kafka.data(1, "second half").marker(1, batch.Commit).data(2, "new producer").marker(2, batch.Commit)
	l, lowest := kafka.log(), tail
	read := l.Read
	l.Read = func(from types.Offset) ([]byte, error) {
		lowest = min(lowest, from)
		return read(from)
	}
	var got bytes.Buffer
	found, err := FindStraddling(l, tail)
	if err == nil {
		err = ExportTail(&got, l, found)
	}
	if want := slices.Concat(kafka.batches[7], slices.Concat(kafka.batches[9:]...)); err != nil || !bytes.Equal(got.Bytes(), want) {
		t.Errorf("exported %d bytes, want %d: %v", got.Len(), len(want), err)
	}
	if lowest < 2 {
		t.Errorf("it has read from offset %d", lowest)
	}
}

func TestDamageGetsNoFreshChecksum(t *testing.T) {
	local, k := logOf("abc"), newFake(t, nil)
	local.batches[0][len(local.batches[0])-2] ^= 1
	var stop *Stop
	if err := copyTo(newCopy(meta.ReturnPartition{}), k, local, local.end); !errors.As(err, &stop) || stop.Reason != Unreadable || k.end > 0 {
		t.Errorf("%v, with %d records written", err, k.end)
	}
}
