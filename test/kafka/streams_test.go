//go:build kafka

package kafka_test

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

	"tidemark/test/kafka/cluster"
)

// streamsCount is a Kafka Streams word count with exactly_once_v2. The test creates its
// input and output topics; its group and internal topics are named after id.
type streamsCount struct{ id, input, output string }

// start runs the application with empty local state. props are extra key=value lines,
// for example SASL settings. The returned function kills it, as does the end of the test.
func (s streamsCount) start(t testing.TB, bootstrap string, props ...string) (kill func()) {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "streams.properties")
	lines := append([]string{"bootstrap.servers=" + bootstrap, "application.id=" + s.id, "state.dir=" + dir, "transaction.timeout.ms=60000"}, props...)
	if err := os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	cmd := cluster.Java(ctx, t, "StreamsCount", file, s.input, s.output)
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

// requireExact waits until the running application has processed all input, which must no
// longer grow, and compares each count with the input. It returns the number of input records.
func (s streamsCount) requireExact(ctx context.Context, t testing.TB, bootstrap string, opts ...kgo.Opt) int {
	t.Helper()
	input := awaitProcessed(ctx, t, bootstrap, s.id, s.input, opts...)
	awaitProcessed(ctx, t, bootstrap, s.id, s.id+"-words-repartition", opts...)
	want, got := map[string]int{}, map[string]int{}
	for _, r := range input {
		want[string(r.Value)]++
	}
	for _, r := range committedRecords(ctx, t, bootstrap, s.output, opts...) {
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

// awaitProcessed waits until a group has committed past every committed record of a topic,
// and returns those records.
func awaitProcessed(ctx context.Context, t testing.TB, bootstrap, group, topic string, opts ...kgo.Opt) []*kgo.Record {
	t.Helper()
	records := committedRecords(ctx, t, bootstrap, topic, opts...)
	adm := kadm.NewClient(client(t, bootstrap, opts...))
	eventually(t, time.Minute, group+" has processed "+topic, func() error {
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

// committedRecords reads a topic with read_committed up to its present high watermarks.
func committedRecords(ctx context.Context, t testing.TB, bootstrap, topic string, opts ...kgo.Opt) []*kgo.Record {
	t.Helper()
	cl := client(t, bootstrap, append([]kgo.Opt{kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.FetchMaxWait(100 * time.Millisecond)}, opts...)...)
	defer cl.Close()
	adm := kadm.NewClient(cl)
	var ends kadm.ListedOffsets
	eventually(t, time.Minute, "end offsets of "+topic, func() (err error) {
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

// feedWords writes about perSecond records a second, each with a unique key and one of 20
// words as its value, until the returned function is called or the test ends.
func feedWords(t testing.TB, bootstrap, topic string, perSecond int, opts ...kgo.Opt) (stop func()) {
	t.Helper()
	const perTick = 10
	cl := client(t, bootstrap, opts...)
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
