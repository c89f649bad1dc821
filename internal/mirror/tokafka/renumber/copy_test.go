package renumber

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// memLog is a log that returns a few batches for each read.
type memLog struct {
	batches [][]byte
	end     types.Offset
}

func (l *memLog) append(raw []byte) {
	batch.Stamp(raw, l.end, 0)
	h := must(batch.ParseHeader(raw))
	l.batches, l.end = append(l.batches, raw), h.NextOffset()
}

func (l *memLog) Range(start, end types.Offset) logcopy.Log {
	return logcopy.Log{Start: start, End: end, Read: func(from types.Offset) ([]byte, error) {
		i := sort.Search(len(l.batches), func(i int) bool {
			h := must(batch.ParseHeader(l.batches[i]))
			return h.NextOffset() > from
		})
		return slices.Concat(l.batches[i:min(i+3, len(l.batches))]...), nil
	}}
}

// history is a local log whose records have their offsets as values.
type history struct {
	memLog
	committed []types.Offset
	aborted   map[log.AbortedTxn]types.Offset // to the marker
}

// generate interleaves the transactions of three producers with plain records and compacted offsets.
func generate(r *rand.Rand, steps int) *history {
	h, open := &history{aborted: map[log.AbortedTxn]types.Offset{}}, map[types.ProducerID][]types.Offset{}
	end := func(id types.ProducerID) {
		if len(open[id]) > 0 && r.IntN(3) == 0 {
			h.aborted[log.AbortedTxn{ProducerID: id, FirstOffset: open[id][0]}] = h.end
		} else {
			h.committed = append(h.committed, open[id]...)
		}
		b := batch.NewBuilder(batch.BuilderOptions{Producer: &batch.Producer{ID: id}, Transactional: true, Control: true})
		b.Append(1, make([]byte, 4), make([]byte, 6))
		h.append(must(b.Build()))
		delete(open, id)
	}
	for range steps {
		id := types.ProducerID(r.IntN(4))
		b := batch.NewBuilder(batch.BuilderOptions{Producer: &batch.Producer{ID: id}, Transactional: id > 0})
		stride := types.Offset(1 + r.IntN(2))
		for i := range types.Offset(1 + r.IntN(20)) {
			b.AppendAt(i*stride, 5, nil, fmt.Append(nil, h.end+i*stride))
			open[id] = append(open[id], h.end+i*stride)
		}
		h.append(must(b.Build()))
		if id > 0 && r.IntN(2) == 0 {
			end(id)
		}
		h.end += types.Offset(r.IntN(8) / 7 * 1_000_000_000)
	}
	for id := range types.ProducerID(3) {
		end(id + 1)
	}
	h.committed = slices.Sorted(slices.Values(append(h.committed, open[0]...)))
	return h
}

func (h *history) local() Local {
	return Local{Log: h.Range(0, h.end), Aborted: func(from, to types.Offset) (list []log.AbortedTxn) {
		for a, marker := range h.aborted {
			if marker >= from && a.FirstOffset < to {
				list = append(list, a)
			}
		}
		slices.SortFunc(list, func(a, b log.AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
		return list
	}}
}

var errLost = errors.New("the connection was lost")

// fakeKafka checks sequence numbers as Kafka does. With faults, it loses and delays requests and responses.
type fakeKafka struct {
	memLog
	faults   *rand.Rand
	sequence int32
	delayed  [][]byte
	failed   error
}

func (k *fakeKafka) accept(raw []byte) {
	if h := must(batch.ParseHeader(raw)); k.sequence == 0 || h.BaseSequence == k.sequence {
		k.sequence = h.BaseSequence + h.RecordsCount
		k.append(raw)
	}
}

func (k *fakeKafka) happens() bool { return k.faults != nil && k.faults.IntN(8) == 0 }

func (k *fakeKafka) Send(raw []byte, at types.Offset) error {
	if len(k.delayed) > 0 && k.happens() {
		k.accept(k.delayed[0])
		k.delayed = k.delayed[1:]
	}
	if at != k.end || k.happens() {
		k.failed = errLost
	}
	if k.happens() {
		k.delayed, k.failed = append(k.delayed, raw), errLost
		return nil
	}
	k.accept(raw)
	return nil
}

func (k *fakeKafka) Wait() (err error) {
	err, k.failed = k.failed, nil
	return err
}

func open(fsys vfs.FS, plan meta.ReturnPartition) *Copy {
	c := must(Store{fsys, "/renumbered"}.Open("series", types.TopicID{1}, 0, plan))
	c.BatchBytes = 500
	return c
}

func run(c *Copy, k *fakeKafka, local Local) error {
	if err := c.Verify(k.Range(0, k.end), local); err != nil {
		return err
	}
	return c.Extend(k, local)
}

func TestCopyIsExactDespiteFaults(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		h, disk := generate(r, 60), vfs.NewMem()
		first := r.IntN(10)
		want := h.committed[first:]
		plan := meta.ReturnPartition{Begin: 7, Map: meta.OffsetMap{{From: want[0], To: 7}}}
		k, c := &fakeKafka{memLog: memLog{end: 7}, faults: r}, open(disk, plan)
		var positions, translated []types.Offset
		for range 20 {
			i := r.IntN(len(want))
			positions = append(positions, want[i], want[i]+1)
			translated = append(translated, types.Offset(7+i), types.Offset(8+i))
		}
		for err := errLost; err != nil; {
			if r.IntN(2) == 0 {
				must(0, c.Table.Sync())
			} else {
				disk = disk.CrashClone(vfs.CrashConfig{})
				c = open(disk, plan)
			}
			err = run(c, k, h.local())
			if err != nil && !errors.Is(err, errLost) {
				t.Fatalf("seed %d: %v", seed, err)
			}
			if got := must(c.Translate(h.local(), positions)); !slices.Equal(got, translated) {
				t.Fatalf("seed %d: %v translate to %v, want %v", seed, positions, got, translated)
			}
		}
		if got := plainValues(t, k); fmt.Sprint(got) != fmt.Sprint(want) || int(k.end) != 7+len(want) || c.Verified != h.end {
			t.Fatalf("seed %d: Kafka has %v up to offset %d, want %v", seed, got, k.end, want)
		}
	}
}

func plainValues(t *testing.T, k *fakeKafka) (values []string) {
	for _, raw := range k.batches {
		if h := must(batch.ParseHeader(raw)); h.IsTransactional() || batch.VerifyCRC(raw) != nil {
			t.Fatalf("not a plain batch: %+v", h)
		}
		for it := batch.Records(raw, new(batch.Scratch)); it.Next(); {
			values = append(values, string(it.Record.Value))
		}
	}
	return values
}

func TestSmallTransactionsShareBatches(t *testing.T) {
	h, k, c := generate(rand.New(rand.NewPCG(1, 0)), 2000), &fakeKafka{}, open(vfs.NewMem(), meta.ReturnPartition{})
	c.BatchBytes = 512 << 10
	if err := run(c, k, h.local()); err != nil || len(k.batches) != 1 {
		t.Fatalf("%d batches, %v", len(k.batches), err)
	}
}

func TestVerificationFindsChanges(t *testing.T) {
	stray := func(k *fakeKafka, _ *history) {
		b := batch.NewBuilder(batch.BuilderOptions{})
		b.Append(1, nil, nil)
		k.append(must(b.Build()))
	}
	for name, test := range map[string]struct {
		change func(*fakeKafka, *history)
		closed bool
		want   string
	}{
		"stray record":                 {stray, false, logcopy.Interference},
		"stray record after a restore": {stray, true, ""},
		"removed at Kafka": {func(k *fakeKafka, _ *history) {
			k.batches = k.batches[1:]
		}, false, logcopy.Interference},
		"damaged at Kafka":       {func(k *fakeKafka, _ *history) { k.batches[1][70]++ }, false, logcopy.Unreadable},
		"another replica's gaps": {func(_ *fakeKafka, h *history) { h.batches = h.batches[9:] }, false, logcopy.Mismatch},
		"doubled batch": {func(k *fakeKafka, _ *history) {
			k.append(slices.Clone(k.batches[0]))
		}, true, logcopy.Mismatch},
	} {
		h, k := generate(rand.New(rand.NewPCG(1, 0)), 40), &fakeKafka{}
		must(0, run(open(vfs.NewMem(), meta.ReturnPartition{}), k, h.local()))
		test.change(k, h)
		c, got := open(vfs.NewMem(), meta.ReturnPartition{}), &logcopy.Stop{}
		c.Closed = test.closed
		if err := run(c, k, h.local()); errors.As(err, &got) != (err != nil) || got.Reason != test.want {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
}

func TestRecordsThatKafkaLosesAreWrittenAgain(t *testing.T) {
	h, c := generate(rand.New(rand.NewPCG(1, 0)), 40), open(vfs.NewMem(), meta.ReturnPartition{})
	must(0, cmp.Or(run(c, &fakeKafka{}, h.local()), c.Table.Sync()))
	emptied := &fakeKafka{}
	if err := run(c, emptied, h.local()); err != nil || int(emptied.end) != len(h.committed) {
		t.Fatalf("%d of %d records, %v", emptied.end, len(h.committed), err)
	}
}

func TestOnlyDueRecordsMayExpireBeforeVerification(t *testing.T) {
	h, k := generate(rand.New(rand.NewPCG(1, 0)), 40), &fakeKafka{}
	local := h.local()
	must(0, run(open(vfs.NewMem(), meta.ReturnPartition{}), k, local))
	local.Due = h.committed[30]
	for start, allowed := range map[types.Offset]bool{30: true, 31: false} {
		c := open(vfs.NewMem(), meta.ReturnPartition{})
		if err := c.Verify(k.Range(start, k.end), local); (err == nil) != allowed || c.Expired != 30 {
			t.Errorf("Kafka starts at %d: %d expired, %v", start, c.Expired, err)
		}
	}
}

func TestAddedBytesSurviveARestart(t *testing.T) {
	h, disk, k := generate(rand.New(rand.NewPCG(1, 0)), 60), vfs.NewMem(), &fakeKafka{}
	plan := meta.ReturnPartition{Goal: h.committed[len(h.committed)/2]}
	before := open(disk, plan)
	must(0, cmp.Or(run(before, k, h.local()), before.Table.Sync()))
	after := open(disk, plan)
	for range 2 {
		must(0, cmp.Or(run(after, k, h.local()), after.Recount(k.Range(0, k.end))))
		if after.Added != before.Added || after.Added == 0 {
			t.Fatalf("%d bytes were added before the restart, and %d after it", before.Added, after.Added)
		}
	}
}
