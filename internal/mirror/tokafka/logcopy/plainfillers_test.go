package logcopy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// keyed adds a record with a key of its own after a gap.
func (m *memoryLog) keyed(gap types.Offset, timestamp types.Millis) *memoryLog {
	m.end += gap
	b := batch.NewBuilder(batch.BuilderOptions{})
	b.Append(timestamp, fmt.Append(nil, "key", m.end), []byte("value"))
	raw, _ := b.Build()
	m.add(raw)
	return m
}

// dropSuperseded removes the batches below an offset whose key comes again below it, as Kafka's cleaner does.
func (m *memoryLog) dropSuperseded(below types.Offset) {
	last := map[string]types.Offset{}
	keyOf := func(raw []byte) string {
		it := batch.Records(raw, nil)
		it.Next()
		return string(it.Record.Key)
	}
	for _, raw := range m.batches {
		for it := batch.Records(raw, nil); it.Next() && it.Record.Offset < below; {
			last[string(it.Record.Key)] = it.Record.Offset
		}
	}
	m.batches = slices.DeleteFunc(m.batches, func(raw []byte) bool {
		h := headerOf(raw)
		return h.MaxTimestamp == fillerTimestamp(h.BaseOffset) && last[keyOf(raw)] >= h.NextOffset()
	})
}

func TestWhereAPlainLogsFillersEnd(t *testing.T) {
	const now = 1_000_000
	for name, c := range map[string]struct {
		log  *memoryLog
		want types.Offset
	}{
		"after the last gap's record":   {new(memoryLog).keyed(2, now).keyed(1, now).keyed(0, now+2).keyed(0, now+9), 5},
		"where Kafka rolls its segment": {new(memoryLog).keyed(0, now+5).keyed(1, now).keyed(0, now+6).keyed(0, now+8), 4},
		"no later record":               {new(memoryLog).keyed(1, now).keyed(0, now+9).keyed(1, now+20), 0},
		"no key after a gap":            {new(memoryLog).data(0, "", "a").keyed(0, now), 0},
		"no gap":                        {new(memoryLog).keyed(0, now).keyed(0, now+9), 0},
	} {
		if got, err := FindPlainSparse(c.log.log()); got != c.want || err != nil {
			t.Errorf("%s: got %d, %v, want %d", name, got, err, c.want)
		}
	}
}

func TestAPlainLogWithGapsIsCopiedWithoutMarkers(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		local := new(memoryLog).keyed(1, 1_000_000)
		for i := range types.Millis(20) {
			local.keyed(types.Offset(random.IntN(2)*random.IntN(300)), 1_000_000+i)
		}
		local.keyed(0, 2_000_000).keyed(0, 2_000_000)
		sparse, err := FindPlainSparse(local.log())
		if err != nil {
			t.Fatal(err)
		}
		k := newFake(t, random)
		// Each attempt has a new Copy, as after a crash.
		repeat := func(isSparse bool, step func(*Copy) (done bool, err error)) {
			t.Helper()
			for range 1000 {
				c := newCopy(meta.ReturnPartition{ClientPartition: meta.ClientPartition{Sparse: sparse, PlainFillers: true}})
				c.FillerRecords = isSparse
				if isSparse {
					c.Producers = c.Producers.Sparse()
				}
				var done bool
				if done, err = step(c); done && err == nil {
					return
				}
			}
			t.Fatalf("seed %d: a step does not end: %v", seed, err)
		}
		repeat(true, func(c *Copy) (bool, error) { return true, c.WriteSparse(k, k.log(), local.log()) })
		repeat(true, func(c *Copy) (bool, error) {
			isClean, err := c.Clean(k, k.log(), local.log())
			if isClean {
				t.Fatalf("seed %d: the log counts as clean with its fillers", seed)
			}
			return k.end > sparse, err
		})
		k.dropSuperseded(sparse)
		repeat(true, func(c *Copy) (bool, error) { return c.Clean(k, k.log(), local.log()) })
		repeat(false, func(c *Copy) (bool, error) { return true, copyTo(c, k, local, local.end) })
		hasMarker := slices.ContainsFunc(k.batches, func(raw []byte) bool { return headerOf(raw).IsTransactional() })
		if hasMarker || !slices.Equal(k.visible(0), local.visible(0)) {
			t.Fatalf("seed %d: Kafka has %q, want %q", seed, k.visible(0), local.visible(0))
		}
	}
}
