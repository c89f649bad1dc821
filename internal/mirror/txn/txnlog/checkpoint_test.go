package txnlog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

func must(t rapid.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newCheckpoint() Checkpoint {
	return Checkpoint{FS: vfs.NewMem(), File: "dir/m.producers", Generation: "g"}
}

func loaded(t rapid.TB, c Checkpoint) *Reader {
	r := newReader(nil)
	must(t, r.Load(c))
	return r
}

func saved(t rapid.TB, r *Reader, c Checkpoint) []byte {
	must(t, r.Save(c))
	raw, err := vfs.ReadFile(c.FS, c.File, maxCheckpointBytes)
	must(t, err)
	return raw
}

// transact applies a record of the producer n, which has an id of its own as in Flink.
func transact(r *Reader, n int, state transaction.State) {
	r.apply(fmt.Sprint("billing-sink-0-", n), types.Offset(n), &transaction.Metadata{
		ProducerID: types.ProducerID(n), State: state, Partitions: []types.TopicPartition{{Topic: "invoices"}}})
}

func knows(r *Reader, n int) bool {
	_, in := r.Producer(types.ProducerID(n))
	return in != nil
}

func TestEveryFieldOfAnInstanceIsEncoded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := rapid.Make[adoption.Instance]().Draw(t, "instance")
		if a := in.Adopted; a != nil {
			in.Adopted = &adoption.Producer{ProducerID: a.ProducerID, Epoch: a.Epoch}
		}
		in.Ongoing = append(in.Ongoing, types.TopicPartition{Topic: "t"}, types.TopicPartition{Topic: "t", Partition: 1})
		if in.Commit != nil && len(in.Commit.Partitions) == 0 {
			in.Commit.Partitions = nil
		}
		if got := (entry{value: encodeInstance(&in)}).instance(); !reflect.DeepEqual(*got, in) {
			t.Fatalf("got %+v", got)
		}
	})
}

func TestCheckpointsMatchAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r, c, want := newReader(nil), newCheckpoint(), map[string]*adoption.Instance{}
		ids, producer := rapid.SampledFrom([]string{"a", "b", "c", strings.Repeat("long", 50)}), types.ProducerID(0)
		put := func(id string, in *adoption.Instance) {
			want[id] = in
			r.ids.put(id, in)
		}
		t.Repeat(map[string]func(*rapid.T){
			"put":     func(t *rapid.T) { producer++; put(ids.Draw(t, "id"), &adoption.Instance{ProducerID: producer}) },
			"remove":  func(t *rapid.T) { put(ids.Draw(t, "id"), nil) },
			"compact": func(*rapid.T) { r.ids.compact() },
			"save":    func(t *rapid.T) { saved(t, r, c) },
			"restart": func(t *rapid.T) { saved(t, r, c); r = loaded(t, c) },
			"": func(t *rapid.T) {
				for id, in := range want {
					if got, _ := r.Instance(id); !reflect.DeepEqual(got, in) {
						t.Fatalf("%s is %+v, want %+v", id, got, in)
					}
				}
				for p := range producer + 1 {
					if id, in := r.Producer(p); !reflect.DeepEqual(in, want[id]) {
						t.Fatalf("producer %d is %s: %+v", p, id, in)
					}
				}
				if len(r.ids.byProducer) != len(r.ids.byID) {
					t.Fatal("the indexes differ")
				}
			},
		})
	})
}

func TestASaveAppendsAndSurvivesACrashOrDamage(t *testing.T) {
	r, c := newReader(nil), newCheckpoint()
	for n := range 100 {
		transact(r, n, transaction.CompleteCommit)
	}
	before := saved(t, r, c)
	r = loaded(t, c)
	transact(r, 100, transaction.Ongoing)
	r.Positions[0] = position{Offset: 101}
	after := saved(t, r, c)
	if !bytes.HasPrefix(after, before) || len(after)-len(before) > 300 {
		t.Fatalf("one more id has changed %d bytes into %d", len(before), len(after))
	}
	for end := len(before); end < len(after); end++ {
		must(t, c.replace(after[:end]))
		r = loaded(t, c)
		if !knows(r, 99) || knows(r, 100) || len(r.Positions) > 0 {
			t.Fatalf("torn at %d: %+v", end, r.progress)
		}
		transact(r, 101, transaction.Ongoing)
		saved(t, r, c)
		if !knows(loaded(t, c), 101) {
			t.Fatalf("torn at %d: the next save is lost", end)
		}
	}
	after[len(after)-10]++
	must(t, c.replace(after))
	r = newReader(nil)
	if err := r.Load(c); err == nil || !knows(r, 99) || knows(r, 100) {
		t.Errorf("a damaged frame: %v, %+v", err, r.Counts())
	}
}

func TestTheOldestFinishedIDsAreEvicted(t *testing.T) {
	const last = 60_000 // enough for several compactions
	r, c := newReader(nil), newCheckpoint()
	r.limit = 3
	transact(r, 0, transaction.Ongoing)
	for n := 1; n <= last; n++ {
		transact(r, n, transaction.CompleteCommit)
	}
	if size := len(saved(t, r, c)); size > 2*minGarbage {
		t.Errorf("three ids take %d bytes", size)
	}
	r = loaded(t, c)
	if got := r.Counts(); got != (Counts{IDs: 3, Evicted: last - 2}) || !knows(r, 0) || !knows(r, last-1) || !knows(r, last) {
		t.Fatalf("%+v", got)
	}
	r.limit = 3
	for n := range 4 {
		transact(r, n, transaction.Ongoing)
	}
	if r.Counts().Skipped != 1 || !knows(r, 0) {
		t.Errorf("with only open transactions: %+v", r.Counts())
	}
	for _, step := range []struct {
		at      types.Millis
		skipped int
	}{{1, 1}, {skippedMatters, 1}, {skippedMatters + 2, 0}} {
		r.ageSkipped(step.at)
		if r.Skipped != step.skipped {
			t.Errorf("%+v: %d skipped", step, r.Skipped)
		}
	}
}

func TestAReleasedCheckpointIsConverted(t *testing.T) {
	raw := []byte(`tidemark source producers 1 g
{"Positions":{"3":{"Offset":9,"LastEpoch":1}},"Instances":{"a":{"producerId":7,"startedBy":2},"b":{"producerId":8,"startedBy":1}},"Skipped":0,"Final":true}`)
	c := newCheckpoint()
	must(t, c.replace(binary.BigEndian.AppendUint32(raw, crc32.ChecksumIEEE(raw))))
	r := loaded(t, c)
	if changed, _ := r.Unsaved(); !changed || !bytes.HasPrefix(saved(t, r, c), c.header(journalVersion)) {
		t.Error("it keeps its format")
	}
	r = loaded(t, c)
	r.ids.evict()
	if !knows(r, 7) || knows(r, 8) || !r.Final || r.Positions[3] != (position{9, 1}) {
		t.Errorf("%+v", r.progress)
	}
}

// BenchmarkMillionIDs measures a start, and the save of one new id at the limit.
func BenchmarkMillionIDs(b *testing.B) {
	r, next := newReader(nil), 0
	for ; next < maxIDs; next++ {
		transact(r, next, transaction.CompleteCommit)
	}
	c := Checkpoint{FS: vfs.OS(), File: filepath.Join(b.TempDir(), "m")}
	size := len(saved(b, r, c))
	b.Run("load", func(b *testing.B) {
		var again *Reader
		before := heapMiB()
		for b.Loop() {
			again = loaded(b, c)
		}
		b.ReportMetric(heapMiB()-before, "heap-MiB")
		b.ReportMetric(float64(size)/(1<<20), "file-MiB")
		runtime.KeepAlive(again)
	})
	b.Run("save", func(b *testing.B) {
		for b.Loop() {
			next++
			transact(r, next, transaction.CompleteCommit)
			must(b, r.Save(c))
		}
	})
}

func heapMiB() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the second one empties the pools
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / (1 << 20)
}
