//go:build kafka

// Package streams runs an exactly-once Kafka Streams application for tests, and checks its output.
package streams

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/kafka/cluster"
)

const timeout = 3 * time.Minute

// Count is a Kafka Streams word count with exactly_once_v2. The test creates its
// input and output topics; its group and internal topics are named after ID.
type Count struct{ ID, Input, Output string }

// Start runs the application with empty local state. props are extra key=value lines,
// for example SASL settings. The returned function kills it, as does the end of the test.
func (s Count) Start(t testing.TB, bootstrap string, props ...string) (kill func()) {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "streams.properties")
	lines := append([]string{"bootstrap.servers=" + bootstrap, "application.id=" + s.ID, "state.dir=" + dir,
		"transaction.timeout.ms=60000"}, props...)
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	cmd := cluster.Java(ctx, t, "StreamsCount", file, s.Input, s.Output)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	_, err := cmd.StdinPipe() // closes, and so stops the JVM, if the test binary dies
	if err := errors.Join(err, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	kill = sync.OnceFunc(func() {
		cancel()
		_ = cmd.Wait() // reports the kill
	})
	t.Cleanup(func() {
		if kill(); t.Failed() {
			t.Logf("Streams application on %s:\n%s", bootstrap, out.Bytes()[max(0, out.Len()-4000):])
		}
	})
	return kill
}

// RequireExact waits until the running application has processed all input, which must no
// longer grow, and compares each count with the input. It returns the number of input records.
func (s Count) RequireExact(ctx context.Context, t testing.TB, bootstrap string, opts ...kgo.Opt) int {
	t.Helper()
	input := AwaitProcessed(ctx, t, bootstrap, s.ID, s.Input, opts...)
	AwaitProcessed(ctx, t, bootstrap, s.ID, s.ID+"-words-repartition", opts...)
	want, got := map[string]int{}, map[string]int{}
	for _, r := range input {
		want[string(r.Value)]++
	}
	for _, r := range CommittedRecords(ctx, t, bootstrap, s.Output, opts...) {
		n, err := strconv.Atoi(string(r.Value))
		if err != nil || n <= got[string(r.Key)] {
			t.Fatalf("count of %s is %q after %d", r.Key, r.Value, got[string(r.Key)])
		}
		got[string(r.Key)] = n
	}
	if !maps.Equal(got, want) {
		t.Errorf("Streams counted %v, the input has %v", got, want)
	}
	return len(input)
}

// AwaitProcessed waits until a group has committed past every committed record of a topic,
// and returns those records.
func AwaitProcessed(ctx context.Context, t testing.TB, bootstrap, group, topic string, opts ...kgo.Opt) []*kgo.Record {
	t.Helper()
	records := CommittedRecords(ctx, t, bootstrap, topic, opts...)
	adm := kadm.NewClient(cluster.Client(t, bootstrap, opts...))
	await.NoError(t, timeout, group+" has processed "+topic, func() error {
		offsets, err := adm.FetchOffsets(ctx, group)
		if err != nil {
			return err
		}
		for _, r := range records {
			if o, _ := offsets.Lookup(topic, r.Partition); o.At <= r.Offset {
				return fmt.Errorf("partition %d is committed up to %d", r.Partition, o.At)
			}
		}
		return nil
	})
	return records
}

// CommittedRecords reads a topic with read_committed up to its present high watermarks.
func CommittedRecords(ctx context.Context, t testing.TB, bootstrap, topic string, opts ...kgo.Opt) []*kgo.Record {
	t.Helper()
	cl := cluster.Client(t, bootstrap, append([]kgo.Opt{kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.FetchMaxWait(100 * time.Millisecond)}, opts...)...)
	defer cl.Close()
	adm := kadm.NewClient(cl)
	var ends kadm.ListedOffsets
	await.NoError(t, timeout, "end offsets of "+topic, func() (err error) {
		ends, err = adm.ListEndOffsets(ctx, topic)
		return errors.Join(err, ends.Error())
	})
	unread := ends[topic]
	reached := func(partition int32, offset int64) {
		if offset >= unread[partition].Offset {
			delete(unread, partition)
		}
	}
	var records []*kgo.Record
	for {
		starts, err := adm.ListStartOffsets(ctx, topic) // Streams purges repartition topics at any time
		if err != nil {
			t.Fatalf("read %s: %v", topic, err)
		}
		starts.Each(func(o kadm.ListedOffset) { reached(o.Partition, o.Offset) })
		if len(unread) == 0 {
			return records
		}
		poll, cancel := context.WithTimeout(ctx, time.Second)
		cl.PollFetches(poll).EachRecord(func(r *kgo.Record) {
			if reached(r.Partition, r.Offset+1); !r.Attrs.IsControl() {
				records = append(records, r)
			}
		})
		cancel()
	}
}

// FeedWords writes about perSecond records a second, each with a unique key and one of 20
// words as its value, until the returned function is called or the test ends.
func FeedWords(t testing.TB, bootstrap, topic string, perSecond int, opts ...kgo.Opt) (stop func()) {
	t.Helper()
	const perTick = 10
	cl := cluster.Client(t, bootstrap, opts...)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(perTick * time.Second / time.Duration(perSecond))
		defer tick.Stop()
		for n := 0; ctx.Err() == nil; n++ {
			if n%perTick == 0 {
				<-tick.C
			}
			cl.Produce(ctx, &kgo.Record{Topic: topic, Key: fmt.Append(nil, n), Value: fmt.Append(nil, "w", n%20)}, nil)
		}
	}()
	stop = sync.OnceFunc(func() { cancel(); <-done; cl.Close() })
	t.Cleanup(stop)
	return stop
}
