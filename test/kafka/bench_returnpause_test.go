//go:build bench && kafka

package kafka_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// topicWidth is the number of partitions of each topic.
const topicWidth = 10

var cutoverStep = regexp.MustCompile(`time=\S+ .*(cutover step ended.*|: (draining|restoring|mirroring|done)")`)

// BenchmarkReturnPause returns topics of ten partitions with a group each, from three nodes to three brokers that are 80 ms away.
// A producer writes a record each second to some of the partitions, and follows the addresses to Kafka.
func BenchmarkReturnPause(b *testing.B) {
	for _, controller := range []string{"KRaft", "ZooKeeper"} {
		o := cluster.Options{Brokers: 3, Combined: true, RoundTrip: regionRoundTrip}
		if controller == "ZooKeeper" {
			o.Version, o.ZooKeeper, o.Combined = cluster.V39, true, false
		}
		for _, size := range []struct{ partitions, busy int }{{200, 200}, {3000, 300}, {3000, 3000}} {
			b.Run(fmt.Sprintf("%s/partitions=%d/busy=%d", controller, size.partitions, size.busy), func(b *testing.B) {
				measurePause(b, o, size.partitions, size.busy)
			})
		}
	}
}

func measurePause(b *testing.B, o cluster.Options, partitions, busy int) {
	o.Props = map[string]string{"broker.session.timeout.ms": "60000"}
	o.JVM = []string{"-Xmx1g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"}
	var err error
	o.Dir, err = os.MkdirTemp("/dev/shm", "kafka") // in production, the flushes of Kafka's elections do not delay the standby's disk
	must.NoError(b, err)
	b.Cleanup(func() { must.NoError(b, os.RemoveAll(o.Dir)) })
	kafka := cluster.Start(b, o)
	var settings []string
	if o.ZooKeeper { // the elections before the fence take 19 minutes with the default step, and add nothing to the pause
		settings = []string{"mirror.promotion.step=2"}
	}
	r := newRoundTrip(b, kafka.Bootstrap(), 3, settings...)
	var topics []string
	for i := range partitions / topicWidth {
		topics = append(topics, fmt.Sprintf("orders-%03d", i))
	}
	for some := range slices.Chunk(topics, 20) {
		created, err := r.admin(r.kafka).CreateTopics(r.ctx, topicWidth, 3, nil, some...)
		must.NoError(b, err)
		for _, t := range created {
			if !errors.Is(t.Err, kerr.TopicAlreadyExists) { // the client repeats a request that takes long
				must.NoError(b, t.Err)
			}
		}
		r.ends(r.kafka, some...)
	}
	r.mirror("create", "--source", kafka.DistantBootstrap())
	r.awaitStandby(r.kafka, topics...)
	r.mirror("failover", "--yes")
	adm := r.admin(r.here)
	for _, topic := range topics {
		offsets := kadm.Offsets{}
		for n := range int32(topicWidth) {
			offsets.AddOffset(topic, n, 0, -1)
		}
		eventually(b, time.Minute, "commit", func() error { return adm.CommitAllOffsets(r.ctx, "readers-"+topic, offsets) })
	}
	adm.Close()
	p := startPacedProducer(r, topics, partitions/busy)
	began := time.Now()
	r.start(status.ReturnRequest{MoveClients: true})
	var watching sync.WaitGroup
	b.Cleanup(watching.Wait)
	watching.Go(func() { moveAsAHookWould(r, p.move) })
	var st status.ReturnStatus
	for ticks := time.Tick(2 * time.Second); !isDone(st); <-ticks {
		before := st
		if st, err = r.api.ReturnStatus(r.ctx, "standby"); err != nil || st.Halted != "" {
			b.Fatalf("the return has failed: %v %s", err, st.Halted)
		}
		if st.Phase != before.Phase {
			b.Logf("%s after %.0f s", st.Phase, time.Since(began).Seconds())
		}
	}
	b.ReportMetric(time.Since(began).Seconds(), "s-in-all")
	written, longest := p.stop()
	for _, n := range r.nodes {
		for _, step := range cutoverStep.FindAllString(n.LogEnd(16<<20), -1) {
			b.Log(step)
		}
	}
	b.Logf("the slowest write was sent at %s", longest.sentAt.UTC().Format("15:04:05.000"))
	var stored int64
	r.ends(r.kafka, topics...).Each(func(end kadm.ListedOffset) { stored += end.Offset })
	if stored != written {
		b.Errorf("Kafka has %d of %d records", stored, written)
	}
	b.ReportMetric(float64(st.PauseMs)/1000, "s-fenced")
	b.ReportMetric(longest.took.Seconds(), "s-producer-paused")
}

// moveAsAHookWould calls move once a node has logged that Kafka is open. Frequent requests for the status of thousands of
// partitions would prolong the pause.
func moveAsAHookWould(r *roundTrip, move func()) {
	for ticks := time.Tick(50 * time.Millisecond); r.t.Context().Err() == nil; <-ticks {
		for _, n := range r.nodes {
			if strings.Contains(n.LogEnd(16<<10), ": "+string(meta.ReturnMirroring)+`"`) {
				move()
				return
			}
		}
	}
}

// pacedProducer measures the longest time from a write to its acknowledgement.
type pacedProducer struct {
	// move makes the standby's addresses lead to Kafka, as a route hook does.
	move func()
	stop func() (written int64, longest timedWrite)
}

type timedWrite struct {
	sentAt time.Time
	took   time.Duration
}

// startPacedProducer writes to every nth partition. It retries and refreshes its metadata as often as Java's producer does.
func startPacedProducer(r *roundTrip, topics []string, nth int) pacedProducer {
	here, atKafka := strings.Split(r.here, ","), strings.Split(r.kafka, ",")
	unmoved, move := context.WithCancel(context.Background())
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		i := slices.Index(here, address)
		if i >= 0 && unmoved.Err() != nil {
			return new(net.Dialer).DialContext(ctx, network, atKafka[i])
		}
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if i >= 0 && err == nil {
			context.AfterFunc(unmoved, func() { _ = conn.Close() })
		}
		return conn, err
	}
	const backoff = 100 * time.Millisecond
	producer := client(r.t, r.here, kgo.Dialer(dial), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedRecords(1<<20),
		kgo.MetadataMinAge(backoff), kgo.RetryBackoffFn(func(tries int) time.Duration { return min(backoff<<min(tries, 4), time.Second) }))
	var mu sync.Mutex // guards the following
	var written int64
	var longest timedWrite
	writeAll := func() {
		for n := 0; n < len(topics)*topicWidth; n += nth {
			sent := time.Now()
			record := &kgo.Record{Topic: topics[n/topicWidth], Partition: int32(n % topicWidth), Value: make([]byte, 100)}
			producer.Produce(r.ctx, record, func(_ *kgo.Record, err error) {
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					r.t.Errorf("a write has failed: %v", err)
				}
				written++
				if took := time.Since(sent); took > longest.took {
					longest = timedWrite{sent, took}
				}
			})
		}
	}
	writeAll()
	must.NoError(r.t, producer.Flush(r.ctx))
	longest = timedWrite{} // the first writes include the start of the client
	ctx, cancel := context.WithCancel(r.ctx)
	var writing sync.WaitGroup
	writing.Go(func() {
		for ticks := time.Tick(time.Second); ctx.Err() == nil; <-ticks {
			writeAll()
		}
	})
	r.t.Cleanup(func() { cancel(); writing.Wait() })
	return pacedProducer{move: move, stop: func() (int64, timedWrite) {
		cancel()
		writing.Wait()
		must.NoError(r.t, producer.Flush(r.ctx))
		return written, longest
	}}
}
