//go:build kafka && bench

package primary

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/must"
)

const measured = 15 * time.Second

type workload struct {
	name                           string
	partitions, producers, readers int
	// Each producer sends this often, or as fast as it can if that is 0.
	every time.Duration
	// One send has so many records of this size for each of so many partitions.
	records, size, spread int
	transactional         bool
	// backlog adds a consumer that reads the records of "batches" again and again, at 20 MB/s.
	backlog bool
}

const tenth = 100 * time.Millisecond

// warmingWorkloads is how many of the workloads run the code that all of them need.
const warmingWorkloads = 5

// The one with many partitions is last, because they stay.
var workloads = []workload{
	{name: "batches", partitions: 6, producers: 4, readers: 2, every: tenth, records: 100, size: 1000, spread: 1},
	{name: "highest", partitions: 6, producers: 6, readers: 1, records: 500, size: 1000, spread: 1},
	{name: "transactions", partitions: 6, producers: 2, readers: 1, every: tenth, records: 1, size: 100, spread: 1, transactional: true},
	{name: "wide-transactions", partitions: 60, producers: 1, readers: 1, every: 4 * tenth, records: 1, size: 100, spread: 60,
		transactional: true},
	{name: "records", partitions: 60, producers: 8, readers: 2, every: tenth, records: 1, size: 100, spread: 1},
	{name: "backlog", partitions: 60, producers: 4, readers: 2, every: tenth, records: 1, size: 100, spread: 1, backlog: true},
	{name: "partitions", partitions: 1500, producers: 2, readers: 2, every: tenth, records: 1, size: 100, spread: 1},
}

type result struct{ cores, compilers, p99, recordsPerSecond, residentMiB float64 }

// BenchmarkPrimary runs all workloads on one side, stops it, and runs them on the other.
func BenchmarkPrimary(b *testing.B) {
	selected := regexp.MustCompile(cmp.Or(os.Getenv("TIDEMARK_BENCH_WORKLOADS"), "."))
	runAll := func(name string, start func(*testing.B) *side) map[string]result {
		results := map[string]result{}
		b.Run(name, func(b *testing.B) {
			s := start(b)
			for _, w := range workloads {
				if selected.MatchString(w.name) {
					r := s.measure(w)
					results[w.name] = r
					b.Logf("%s: %.3f cores and %.2f for compilers, p99 %.1f ms, %.0f records/s, %.0f MiB",
						w.name, r.cores, r.compilers, r.p99, r.recordsPerSecond, r.residentMiB)
				}
			}
		})
		return results
	}
	ours, kafka := runAll("Tidemark", startTidemark), runAll("Kafka", startKafka)
	for _, w := range workloads {
		if t, k := ours[w.name], kafka[w.name]; t.cores > 0 && k.cores > 0 {
			rate := t.recordsPerSecond / k.recordsPerSecond
			b.Logf("%s against Kafka: CPU per record %.2f, p99 %.2f, rate %.2f", w.name, t.cores/k.cores/rate, t.p99/k.p99, rate)
		}
	}
}

// run is one workload on one side.
type run struct {
	*side
	workload
	ctx          context.Context
	acknowledged atomic.Int64

	mu     sync.Mutex
	delays []time.Duration
}

func (s *side) measure(w workload) result {
	adm := kadm.NewClient(s.client(kgo.RequestTimeoutOverhead(2 * time.Minute)))
	defer adm.Close()
	adm.SetTimeoutMillis(120_000)
	_, err := adm.CreateTopic(s.b.Context(), int32(w.partitions), 3, map[string]*string{"file.delete.delay.ms": new("0")}, w.name)
	must.NoError(s.b, err)
	s.writeToAll(w)
	if w.every == 0 {
		defer adm.DeleteTopic(s.b.Context(), w.name) // its writeback would disturb the next workload
	}
	ctx, cancel := context.WithCancel(s.b.Context())
	r := &run{side: s, workload: w, ctx: ctx}
	var clients sync.WaitGroup
	defer clients.Wait()
	defer cancel()
	for i := range w.producers {
		clients.Go(func() { r.produce(i) })
	}
	for range w.readers {
		clients.Go(r.consume)
	}
	if w.backlog {
		clients.Go(r.readBacklog)
	}
	time.Sleep(s.warmUp)
	r.takeDelays()
	r.acknowledged.Store(0)
	servingBefore, compilingBefore := s.cpuSeconds()
	time.Sleep(measured)
	serving, compiling := s.cpuSeconds()
	seconds, records, delays := measured.Seconds(), r.acknowledged.Load(), r.takeDelays()
	if len(delays) == 0 {
		s.b.Fatalf("%s: no record was read", w.name)
	}
	slices.Sort(delays)
	return result{cores: (serving - servingBefore) / seconds, compilers: (compiling - compilingBefore) / seconds,
		p99: delays[len(delays)*99/100].Seconds() * 1000, recordsPerSecond: float64(records) / seconds,
		residentMiB: s.residentMiB()}
}

// writeToAll returns once every replica of a new topic exists.
func (s *side) writeToAll(w workload) {
	cl := s.client()
	defer cl.Close()
	var records []*kgo.Record
	for p := range w.partitions {
		records = append(records, &kgo.Record{Topic: w.name, Partition: int32(p)})
	}
	must.NoError(s.b, cl.ProduceSync(s.b.Context(), records...).FirstErr())
}

func (r *run) takeDelays() []time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	delays := r.delays
	r.delays = nil
	return delays
}

// produce stamps each send with the time at which it was due, so that a stalled broker cannot hide its delay.
func (r *run) produce(producer int) {
	opts := []kgo.Opt{kgo.ManualFlushing()}
	if r.transactional {
		opts = append(opts, kgo.TransactionalID(fmt.Sprint(r.name, producer)))
	}
	cl := r.client(opts...)
	defer cl.Close()
	due, warm := time.Now().Add(r.every*time.Duration(producer)/time.Duration(r.producers)), time.Now().Add(r.warmUp)
	for n := producer; r.ctx.Err() == nil; n++ {
		time.Sleep(time.Until(due))
		if r.every == 0 {
			due = time.Now()
		}
		if err := r.send(cl, n, due); err != nil {
			r.b.Errorf("%s: %v", r.name, err)
			return
		}
		due = due.Add(r.every)
		for r.every > 0 && due.Before(warm) && time.Since(due) > 0 { // a slow start leaves no debt
			due = due.Add(r.every)
		}
	}
}

func (r *run) send(cl *kgo.Client, n int, due time.Time) error {
	ctx, value := r.b.Context(), make([]byte, r.size)
	binary.BigEndian.PutUint64(value, uint64(due.UnixNano()))
	if r.transactional {
		if err := cl.BeginTransaction(); err != nil {
			return err
		}
	}
	sent := kgo.AbortingFirstErrPromise(cl)
	for i := range r.records * r.spread {
		cl.Produce(ctx, &kgo.Record{Topic: r.name, Partition: int32((n + i/r.records) % r.partitions), Value: value}, sent.Promise())
	}
	if err := cl.Flush(ctx); err != nil {
		return err
	}
	err := sent.Err()
	if err == nil && r.transactional {
		err = cl.EndTransaction(ctx, kgo.TryCommit)
	}
	r.acknowledged.Add(int64(r.records * r.spread))
	return err
}

func (r *run) consume() {
	cl := r.client(kgo.ConsumeTopics(r.name), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer cl.Close()
	for r.ctx.Err() == nil {
		fetches := cl.PollFetches(r.ctx)
		now := time.Now().UnixNano()
		r.mu.Lock()
		for record := range fetches.RecordsAll() {
			if len(record.Value) > 0 {
				r.delays = append(r.delays, time.Duration(now-int64(binary.BigEndian.Uint64(record.Value))))
			}
		}
		r.mu.Unlock()
	}
}

func (r *run) readBacklog() {
	const pass, perRecord = 60_000, time.Second / 20_000
	for due := time.Now(); r.ctx.Err() == nil; {
		cl := r.client(kgo.ConsumeTopics("batches"), kgo.FetchMinBytes(1<<20))
		for read := 0; read < pass && r.ctx.Err() == nil; {
			n := cl.PollFetches(r.ctx).NumRecords()
			read += n
			due = due.Add(time.Duration(n) * perRecord)
			time.Sleep(time.Until(due))
		}
		cl.Close()
	}
}
