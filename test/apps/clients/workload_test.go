//go:build kafka

package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

const talliesTopic = "tallies"

// stream is the shape of a Load in drivers/java.
type stream struct {
	topic, producer                           string
	partitions, keys, perSecond, paddingBytes int
	settings                                  map[string]*string
}

var (
	// bulkStream has 1.6 MB/s for each partition. With default batches, that takes a broker that responds within 10 ms, which
	// none does that shares a busy machine with all the others.
	bulkStream   = stream{topic: "bulk", producer: batching, partitions: 2, perSecond: 3200, paddingBytes: 990}
	updateStream = stream{topic: "updates", partitions: 1, keys: 1000, perSecond: 500, paddingBytes: 90, settings: map[string]*string{
		"cleanup.policy": new("compact"), "segment.ms": new("10000"), "min.cleanable.dirty.ratio": new("0.1"),
	}}
	wordStream = stream{topic: "words", partitions: 3, keys: 21, perSecond: 30}
)

// workload is Java producers at production rates, and three exactly-once Streams applications that share their output topic.
type workload struct {
	t       *testing.T
	loads   map[*app]stream
	tallies []*app
}

func createWorkloadTopics(t *testing.T, adm *kadm.Client, replicas int16) {
	for _, s := range []stream{bulkStream, updateStream, wordStream, {topic: talliesTopic, partitions: partitions}} {
		_, err := adm.CreateTopic(t.Context(), int32(s.partitions), replicas, s.settings, s.topic)
		must.NoError(t, err)
	}
}

func startWorkload(t *testing.T, d *driver, at site.Endpoints) *workload {
	w := &workload{t: t, loads: map[*app]stream{}}
	var groups []string
	for n := range 3 {
		a := newApp(d, java44, tallier, fmt.Sprint(n))
		a.topic = wordStream.topic
		a.open(t.Context())
		w.tallies, groups = append(w.tallies, a), append(groups, a.id)
	}
	awaitGroups(t, at, groups...)
	for _, s := range []stream{bulkStream, updateStream, wordStream} {
		a := newApp(d, java44, cmp.Or(s.producer, idempotent), "-"+s.topic)
		a.topic = s.topic
		a.open(t.Context())
		a.call(t.Context(), "load", s.partitions, s.keys, s.perSecond, s.paddingBytes)
		w.loads[a] = s
	}
	w.awaitWork(at)
	return w
}

// awaitWork waits until every application has handled new records at a cluster.
func (w *workload) awaitWork(at site.Endpoints) {
	w.t.Helper()
	adm := kclient.Admin(w.t, at.Direct())
	defer adm.Close()
	since := time.Now()
	var checks []func() error
	for _, a := range w.tallies {
		checks = append(checks, commitsAgain(w.t.Context(), adm, a.id))
	}
	err := retryFor(w.t.Context(), 3*waitLimit, func() (err error) {
		for _, check := range checks {
			err = errors.Join(err, check())
		}
		for a, s := range w.loads {
			a.update(func() {
				for _, last := range a.progress.last[:s.partitions] {
					if last.Before(since) {
						err = errors.Join(err, fmt.Errorf("%s stands still", a.name))
					}
				}
			})
		}
		return err
	})
	if err = errors.Join(err, w.failures()); err != nil {
		w.t.Fatalf("applications do not work at %s without a restart:\n%v", at.Name, err)
	}
}

// failures returns the errors that applications have seen.
func (w *workload) failures() (err error) {
	for _, a := range slices.Concat(w.tallies, slices.Collect(maps.Keys(w.loads))) {
		if _, lastError := a.state(); lastError != "" {
			err = errors.Join(err, fmt.Errorf("%s: %.400s", a.name, lastError))
		}
	}
	return err
}

// longestPause returns how long a producer has stood still during a period.
func (w *workload) longestPause(within period) (longest time.Duration) {
	for a := range w.loads {
		a.update(func() { longest = max(longest, a.progress.longest(within)) })
	}
	return longest
}

// judge stops the producers, and requires every result to be exact. If the old primary had a tail, its records can follow
// newer ones, and offsets may have moved.
func (w *workload) judge(at site.Endpoints, hadTail bool) {
	w.t.Helper()
	for a := range w.loads {
		a.call(w.t.Context(), "finish")
	}
	for a, s := range w.loads {
		var sent int
		must.NoError(w.t, retry(w.t.Context(), func() (err error) {
			a.update(func() { sent = a.sent })
			if sent == 0 {
				return fmt.Errorf("%s has not finished", a.name)
			}
			return nil
		}))
		if err := s.judge(w.t.Context(), at, sent, hadTail); err != nil {
			w.t.Errorf("%s at %s: %v", s.topic, at.Name, err)
		}
		w.t.Logf("%d records were written to %s", sent, s.topic)
	}
	err := retryFor(w.t.Context(), 4*time.Minute, func() error { return w.judgeTallies(at) })
	if err = errors.Join(err, w.failures()); err != nil {
		w.t.Errorf("the results at %s are not exact:\n%v", at.Name, err)
	}
}

// judge requires each record once, or each key's last value. Without a tail, a record's number gives its offset.
func (s stream) judge(ctx context.Context, at site.Endpoints, sent int, hadTail bool) error {
	seen, last := make([]bool, sent), map[string]int{}
	err := s.scan(ctx, at, func(r *kgo.Record) error {
		digits, _, _ := strings.Cut(string(r.Value[:min(len(r.Value), 12)]), " ")
		n, err := strconv.Atoi(digits)
		switch {
		case err != nil || n >= sent:
			return fmt.Errorf("offset %d has a record that nobody has written", r.Offset)
		case seen[n]:
			return fmt.Errorf("record %d is doubled at offset %d", n, r.Offset)
		case !hadTail && r.Offset != int64(n/s.partitions):
			return fmt.Errorf("record %d is at offset %d", n, r.Offset)
		}
		seen[n], last[string(r.Key)] = true, n
		return nil
	})
	for n := sent - 1; n >= 0 && err == nil; n-- {
		isCompacted := s.settings != nil
		switch key := strconv.Itoa(n % max(s.keys, 1)); {
		case isCompacted && n < sent-s.keys:
			return nil
		case !seen[n]:
			return fmt.Errorf("record %d of %d is missing", n, sent)
		case isCompacted && last[key] != n:
			return fmt.Errorf("key %s ends with record %d instead of %d", key, last[key], n)
		}
	}
	return err
}

// scan passes each record to visit, without keeping it.
func (s stream) scan(ctx context.Context, at site.Endpoints, visit func(*kgo.Record) error) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	cl, err := kclient.Open(at.Direct(), kgo.ConsumeTopics(s.topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords())
	if err != nil {
		return err
	}
	defer cl.Close()
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, s.topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return err
	}
	for left := ends[s.topic]; len(left) > 0; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			if r.Offset+1 >= left[r.Partition].Offset {
				delete(left, r.Partition)
			}
			if r.Attrs.IsControl() {
				continue
			}
			if err := visit(r); err != nil {
				return err
			}
		}
	}
	return nil
}

// judgeTallies requires each application's count of each key to rise to the number of its records.
func (w *workload) judgeTallies(at site.Endpoints) error {
	log, err := readTopics(w.t.Context(), at, []string{wordStream.topic, talliesTopic})
	if err != nil {
		return err
	}
	want, got := map[string]int{}, map[string]int{}
	for _, r := range log[wordStream.topic] {
		for _, a := range w.tallies {
			want[a.id+"/"+string(r.Key)]++
		}
	}
	for _, r := range log[talliesTopic] {
		count, _ := strconv.Atoi(string(r.Value))
		if count <= got[string(r.Key)] {
			return fmt.Errorf("for %s, the count %d follows %d", r.Key, count, got[string(r.Key)])
		}
		got[string(r.Key)] = count
	}
	if !maps.Equal(got, want) {
		return fmt.Errorf("the counts are %v instead of %v", got, want)
	}
	return nil
}
