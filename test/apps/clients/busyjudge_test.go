//go:build kafka

package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/site"
)

// These describe the topology in drivers/java/Orders.java.
const (
	customers   = 7
	windowMs    = 5000
	joinedEvery = 10
)

// topicRecords holds the committed records of each topic, in order within each partition.
type topicRecords map[string][]*kgo.Record

func readBusyTopics(ctx context.Context, at site.Endpoints) (topicRecords, error) {
	return readTopics(ctx, at, busyTopics)
}

func readTopics(ctx context.Context, at site.Endpoints, topics []string) (topicRecords, error) {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	records, err := kclient.Read(ctx, at.Direct(), kclient.Stable, topics)
	log := topicRecords{}
	for _, r := range records {
		log[r.Topic] = append(log[r.Topic], r)
	}
	return log, err
}

// judge stops the input, and requires every application's results to become exact. It returns what the cluster holds.
func (b *busy) judge(at site.Endpoints) (log topicRecords) {
	b.t.Helper()
	b.stopInput()
	const catchUpLimit = 4 * time.Minute // a slow machine leaves Streams and Spring with a backlog
	err := retryFor(b.t.Context(), catchUpLimit, func() (err error) {
		log, err = readBusyTopics(b.t.Context(), at)
		if err != nil {
			return err
		}
		for _, a := range b.producers {
			a.update(func() { err = errors.Join(err, judgeProducer(a, log[a.topic])) })
		}
		for _, a := range b.consumers {
			a.update(func() { err = errors.Join(err, judgeConsumer(a, log[a.topic])) })
		}
		return errors.Join(err, judgeWindows(log), judgeJoin(log), judgeSpring(log))
	})
	if err != nil {
		b.t.Errorf("the results at %s are not exact:\n%v", at.Name, err)
	}
	return log
}

// judgeProducer requires every send to be acknowledged, and to be in the log once and in order.
func judgeProducer(a *app, records []*kgo.Record) error {
	var acknowledged []string
	for _, w := range a.writes {
		if w.outcome != stored {
			return fmt.Errorf("%s: %v is not acknowledged. %.300s", a.name, w.values, a.lastError)
		}
		acknowledged = append(acknowledged, w.values...)
	}
	if err := exactlyOnce(a.name, acknowledged, kclient.Values(records)); err != nil {
		return err
	}
	last := map[int32]int{}
	for _, r := range records {
		_, number := parseValue(string(r.Value))
		if number < last[r.Partition] {
			return fmt.Errorf("%s: record %d follows %d in partition %d", a.name, number, last[r.Partition], r.Partition)
		}
		last[r.Partition] = number
	}
	return nil
}

func judgeConsumer(a *app, records []*kgo.Record) error {
	var feed [partitions][]string
	for _, r := range records {
		feed[r.Partition] = append(feed[r.Partition], string(r.Value))
	}
	if got := judgeReads(a.reads, &feed); got.skipped+got.unread > 0 {
		return fmt.Errorf("%s has skipped %d records, and has not reached %d", a.name, got.skipped, got.unread)
	}
	return nil
}

func judgeSpring(log topicRecords) error {
	return exactlyOnce("Spring", kclient.Values(log[springInput]), kclient.Values(log[springOutput]))
}

// exactlyOnce fails unless got has each of the wanted values once, and nothing else.
func exactlyOnce(name string, want, got []string) error {
	surplus := map[string]int{}
	for _, value := range got {
		surplus[value]++
	}
	for _, value := range want {
		surplus[value]--
	}
	var missing, extra []string
	for value, n := range surplus {
		if n < 0 {
			missing = append(missing, value)
		} else if n > 0 {
			extra = append(extra, value)
		}
	}
	if len(missing)+len(extra) == 0 {
		return nil
	}
	some := func(values []string) []string { return slices.Sorted(slices.Values(values))[:min(len(values), 5)] }
	return fmt.Errorf("%s: of %d results, %d are missing %v, and %d are doubled or unexpected %v",
		name, len(want), len(missing), some(missing), len(extra), some(extra))
}

// parseResult splits a value that Streams has written.
func parseResult(r *kgo.Record) (result string, computedAt time.Time) {
	result, stamp, _ := strings.Cut(string(r.Value), " ")
	ms, _ := strconv.ParseInt(stamp, 10, 64)
	return result, time.UnixMilli(ms)
}

// judgeWindows requires the counts of each customer's windows to rise to the number of their orders.
func judgeWindows(log topicRecords) error {
	want, got := map[string]int{}, map[string]int{}
	for _, r := range log[feedTopic] {
		_, number := parseValue(string(r.Value))
		want[fmt.Sprintf("c%d@%d", number%customers, r.Timestamp.UnixMilli()/windowMs*windowMs)]++
	}
	for _, r := range log[countsTopic] {
		result, _ := parseResult(r)
		count, _ := strconv.Atoi(result)
		if count <= got[string(r.Key)] {
			return fmt.Errorf("in window %s, the count %d follows %d", r.Key, count, got[string(r.Key)])
		}
		got[string(r.Key)] = count
	}
	list := func(counts map[string]int) (entries []string) {
		for window, count := range counts {
			entries = append(entries, fmt.Sprint(window, "=", count))
		}
		return entries
	}
	return exactlyOnce("the windows of Streams", list(want), list(got))
}

// judgeJoin requires one result for each selected order. Every order has a payment.
func judgeJoin(log topicRecords) error {
	var want, got []string
	for _, value := range kclient.Values(log[feedTopic]) {
		if _, number := parseValue(value); number%joinedEvery == 0 {
			want = append(want, value)
		}
	}
	for _, r := range log[paidTopic] {
		got = append(got, string(r.Key))
	}
	return exactlyOnce("the join of Streams", want, got)
}

// progressOf returns every application's progress. That of Streams and Spring comes from their committed output.
func (b *busy) progressOf(log topicRecords) map[string]*progress {
	all := map[string]*progress{
		"Spring": outputProgress(log[springOutput], func(r *kgo.Record) time.Time { return r.Timestamp }),
		"Streams": outputProgress(slices.Concat(log[countsTopic], log[paidTopic]), func(r *kgo.Record) time.Time {
			_, computedAt := parseResult(r)
			return computedAt
		}),
	}
	for _, a := range b.clients() {
		a.update(func() { all[a.name] = new(a.progress) })
	}
	return all
}

// outputProgress treats all output as one partition, because these applications work through a backlog in any order.
func outputProgress(records []*kgo.Record, timeOf func(*kgo.Record) time.Time) *progress {
	p := &progress{}
	byTime := func(a, b *kgo.Record) int { return timeOf(a).Compare(timeOf(b)) }
	for _, r := range slices.SortedFunc(slices.Values(records), byTime) {
		p.note("0", timeOf(r))
	}
	return p
}
