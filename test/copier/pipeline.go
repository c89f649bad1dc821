package copier

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// PipelineTopics are the topics of a Pipeline.
var PipelineTopics = []string{"in", "middle", "exact", "repeating"}

// Pipeline is three applications that copy values. Two do so exactly once, from "in" over "middle" to "exact".
// The third copies "in" to "repeating" at least once.
type Pipeline struct {
	// Prefix precedes the names of the topics and groups.
	Prefix  string
	Seeds   []string
	Options []kgo.Opt
}

func (p Pipeline) client(t testing.TB, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	opts = append(opts, kgo.SeedBrokers(p.Seeds...), kgo.FetchMaxWait(100*time.Millisecond),
		kgo.MetadataMinAge(100*time.Millisecond))
	client, err := kgo.NewClient(append(opts, p.Options...)...)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// repeat calls step with a new client until stop is called.
func (p Pipeline) repeat(t testing.TB, step func(context.Context, *kgo.Client), opts ...kgo.Opt) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	client := p.client(t, opts...)
	var work sync.WaitGroup
	work.Go(func() {
		for ctx.Err() == nil {
			step(ctx, client)
		}
	})
	stop = sync.OnceFunc(func() { cancel(); client.Close(); work.Wait() })
	t.Cleanup(stop)
	return stop
}

// Feed writes up to 200 distinct values a second.
func (p Pipeline) Feed(t testing.TB) (stop func()) {
	pace := time.Tick(5 * time.Millisecond)
	return p.repeat(t, func(ctx context.Context, client *kgo.Client) {
		value := fmt.Append(nil, (<-pace).UnixNano())
		client.Produce(ctx, &kgo.Record{Topic: p.Prefix + "in", Key: value, Value: value}, nil)
	})
}

// Start runs the applications.
func (p Pipeline) Start(t testing.TB) (stop func()) {
	exactly := func(from, to string) func() {
		c := Copier{Group: p.Prefix + to, Input: p.Prefix + from, Output: p.Prefix + to, PerTransaction: 200, KeepValues: true}
		return c.Start(t, p.Seeds, p.Options...)
	}
	first, second, output := exactly("in", "middle"), exactly("middle", "exact"), p.Prefix+"repeating"
	third := p.repeat(t, func(ctx context.Context, client *kgo.Client) {
		input := client.PollRecords(ctx, 200).Records()
		for written := false; !written && ctx.Err() == nil; {
			var records []*kgo.Record
			for _, r := range input {
				records = append(records, &kgo.Record{Topic: output, Key: r.Key, Value: r.Value})
			}
			written = client.ProduceSync(ctx, records...).FirstErr() == nil
		}
		if ctx.Err() == nil {
			_ = client.CommitRecords(ctx, input...) // the next commit makes up for it
		}
	}, kgo.ConsumerGroup(output), kgo.InstanceID(output), kgo.ConsumeTopics(p.Prefix+"in"), kgo.DisableAutoCommit())
	return func() { first(); second(); third() }
}

// Continue runs the applications to the end of their input. It returns the number of inputs, and an error if one
// was skipped, or repeated by the exactly-once applications.
func (p Pipeline) Continue(ctx context.Context, t testing.TB) (inputs int, err error) {
	t.Helper()
	defer p.Start(t)()
	input, err := p.values(ctx, t, "in")
	if err != nil {
		return 0, err
	}
	for _, group := range [][2]string{{"middle", "in"}, {"exact", "middle"}, {"repeating", "in"}} {
		if err := p.drain(ctx, t, group[0], group[1]); err != nil {
			return 0, fmt.Errorf("group %s: %w", group[0], err)
		}
	}
	for _, topic := range PipelineTopics[1:] {
		output, fault := p.values(ctx, t, topic)
		skipped, repeated, foreign := 0, 0, len(output)
		for value := range input {
			skipped, repeated, foreign = skipped+1-min(output[value], 1), repeated+max(output[value]-1, 0),
				foreign-min(output[value], 1)
		}
		if fault == nil && (skipped > 0 || topic != "repeating" && repeated+foreign > 0) {
			fault = fmt.Errorf("%s: of %d inputs, %d are skipped and %d repeated; %d results have no input", topic,
				len(input), skipped, repeated, foreign)
		}
		err = errors.Join(err, fault)
	}
	return len(input), err
}

// mark appends a record without a value to each partition, and returns their offsets.
func (p Pipeline) mark(ctx context.Context, t testing.TB, topic string) (map[int32]int64, error) {
	client := p.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopics(ctx, p.Prefix+topic)
	if err := errors.Join(err, topics.Error()); err != nil {
		return nil, err
	}
	marks := map[int32]int64{}
	for n := range topics[p.Prefix+topic].Partitions {
		r, err := client.ProduceSync(ctx, &kgo.Record{Topic: p.Prefix + topic, Partition: n}).First()
		if err != nil {
			return nil, err
		}
		marks[n] = r.Offset
	}
	return marks, nil
}

// drain waits until a group has processed all that a topic has now.
func (p Pipeline) drain(ctx context.Context, t testing.TB, group, topic string) error {
	marks, err := p.mark(ctx, t, topic)
	admin := kadm.NewClient(p.client(t))
	defer admin.Close()
	for poll := time.Tick(20 * time.Millisecond); err == nil && len(marks) > 0; <-poll {
		offsets, _ := admin.FetchOffsets(ctx, p.Prefix+group) // it is asked again
		for n, o := range offsets[p.Prefix+topic] {
			if o.At > marks[n] {
				delete(marks, n)
			}
		}
		err = ctx.Err()
	}
	return err
}

// values counts the committed values of a topic.
func (p Pipeline) values(ctx context.Context, t testing.TB, topic string) (map[string]int, error) {
	marks, err := p.mark(ctx, t, topic)
	client := p.client(t, kgo.ConsumeTopics(p.Prefix+topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	counts := map[string]int{}
	for err == nil && len(marks) > 0 {
		for _, r := range client.PollFetches(ctx).Records() {
			counts[string(r.Value)]++
			if r.Offset == marks[r.Partition] {
				delete(marks, r.Partition)
			}
		}
		err = ctx.Err()
	}
	delete(counts, "")
	return counts, err
}
