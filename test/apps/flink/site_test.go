//go:build kafka

package flink

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/haproxy"
	"tidemark/test/fixture/process"
)

const (
	waitLimit  = 2 * time.Minute
	poll       = 100 * time.Millisecond
	partitions = 2
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type broker interface {
	Kill(id int)
	Restart(id int)
}

// tidemarkSource stands in for Kafka if TIDEMARK_FLINK_SOURCE is tidemark. It cannot be routed.
type tidemarkSource struct{ node *process.Node }

func (s tidemarkSource) Kill(int)    { s.node.Kill() }
func (s tidemarkSource) Restart(int) { s.node.StartReady() }

// site is one Kafka broker and its standby.
type site struct {
	t     *testing.T
	kafka broker
	node  *process.Node
	// source is Kafka's own address. address is the one that applications are given.
	source, address string
}

// startSite puts HAProxy in front of both clusters if routed is set.
func startSite(t *testing.T, routed bool) *site {
	s := &site{t: t, node: process.NewNode(t, process.Binary(t, "flink"))}
	s.node.LogFile = filepath.Join(t.ArtifactDir(), "tidemark.log")
	s.node.SetCommand("serve")
	if os.Getenv("TIDEMARK_FLINK_SOURCE") == "tidemark" && !routed {
		source := process.NewNode(t, s.node.Bin).SetCommand("serve")
		s.kafka, s.source, s.address = tidemarkSource{source}, source.Addr, source.Addr
		source.StartReady()
		s.node.StartReady()
		return s
	}
	options := cluster.Options{Brokers: 1, Ports: []int{ports.Free(t)}}
	s.address = fmt.Sprint("127.0.0.1:", options.Ports[0])
	if routed {
		direct, port := s.address, ports.Free(t)
		s.address, options.Advertised = fmt.Sprint("127.0.0.1:", port), []int{port}
		proxy := haproxy.Start(t, "standby", []haproxy.Route{{Listen: s.address, Source: []string{direct}, Standby: []string{s.node.Addr}}})
		s.node.Set("mirror.route.hook="+proxy.Hook(), "mirror.route.addresses="+s.address)
	}
	s.node.MustStart()
	kafka := cluster.Start(t, options)
	s.kafka, s.source = kafka, fmt.Sprint("127.0.0.1:", kafka.Node(1).Internal)
	s.node.AwaitReady()
	return s
}

// mirror runs an operation that must succeed, and returns all its output without line breaks.
func (s *site) mirror(operation string, args ...string) string {
	s.t.Helper()
	code, stdout, stderr := s.node.Command(append([]string{"mirror", operation, "standby"}, args...)...)
	if code != 0 {
		s.t.Fatalf("mirror %s: exit code %d\n%s%s", operation, code, stdout, stderr)
	}
	s.t.Logf("mirror %s %s\n%s%s", operation, strings.Join(args, " "), stderr, stdout)
	return strings.Join(strings.Fields(stdout+" "+stderr), " ")
}

func (s *site) startMirror() {
	s.mirror("create", "--source", s.source)
	s.mirror("wait")
}

func expectText(t *testing.T, output string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			t.Errorf("the output lacks %q:\n%s", text, output)
		}
	}
}

func (s *site) withClient(address string, use func(context.Context, *kgo.Client), options ...kgo.Opt) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), waitLimit)
	defer cancel()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(poll))...)
	must(s.t, err)
	defer client.Close()
	use(ctx, client)
}

func (s *site) createTopics(names ...string) {
	s.withClient(s.source, func(ctx context.Context, client *kgo.Client) {
		created, err := kadm.NewClient(client).CreateTopics(ctx, partitions, 1, nil, names...)
		must(s.t, err)
		must(s.t, created.Error())
	})
}

func numbers(from, to int) (list []int) {
	for n := from; n < to; n++ {
		list = append(list, n)
	}
	return list
}

func (s *site) write(address string, values []int, topics ...string) {
	s.t.Helper()
	var records []*kgo.Record
	for _, topic := range topics {
		for _, n := range values {
			records = append(records, &kgo.Record{Topic: topic, Partition: int32(n % partitions), Value: strconv.AppendInt(nil, int64(n), 10)})
		}
	}
	s.withClient(address, func(ctx context.Context, client *kgo.Client) {
		must(s.t, client.ProduceSync(ctx, records...).FirstErr())
	})
}

// read returns a topic's sorted values: all of them, or the committed ones up to the last stable offset.
func (s *site) read(address, topic string, committed bool) (values []int) {
	s.t.Helper()
	isolation := kgo.ReadUncommitted()
	if committed {
		isolation = kgo.ReadCommitted()
	}
	s.withClient(address, func(ctx context.Context, client *kgo.Client) {
		list := kadm.NewClient(client).ListEndOffsets
		if committed {
			list = kadm.NewClient(client).ListCommittedOffsets
		}
		ends, err := list(ctx, topic)
		must(s.t, err)
		must(s.t, ends.Error())
		var next [partitions]int64
		for p := range int32(partitions) {
			for next[p] < ends[topic][p].Offset {
				fetches := client.PollFetches(ctx)
				must(s.t, fetches.Err())
				fetches.EachRecord(func(r *kgo.Record) {
					if next[r.Partition] = r.Offset + 1; !r.Attrs.IsControl() {
						n, err := strconv.Atoi(string(r.Value))
						must(s.t, err)
						values = append(values, n)
					}
				})
			}
		}
	}, kgo.ConsumeTopics(topic), kgo.KeepControlRecords(), kgo.FetchIsolationLevel(isolation))
	slices.Sort(values)
	return values
}

// awaitWritten waits for values in a topic, whether they are committed or not.
func (s *site) awaitWritten(address, topic string, want []int) {
	s.t.Helper()
	await.NoErrorEvery(s.t, poll, waitLimit, topic+" has the records", func() error {
		got := s.read(address, topic, false)
		if i := slices.IndexFunc(want, func(n int) bool { return !slices.Contains(got, n) }); i >= 0 {
			return fmt.Errorf("%d is missing", want[i])
		}
		return nil
	})
}

// compare fails unless a read_committed consumer gets each value exactly once.
func (s *site) compare(address, topic string, want []int) error {
	s.t.Helper()
	if got := s.read(address, topic, true); !slices.Equal(got, want) {
		return fmt.Errorf("%s has %d records, want %d: %v", topic, len(got), len(want), got)
	}
	return nil
}

// classPath is that of an engine that build-jobs has prepared.
func classPath(t *testing.T, engine string) string {
	root := os.Getenv("TIDEMARK_FLINK_JOBS")
	if root == "" {
		t.Fatal("TIDEMARK_FLINK_JOBS is not set: run make flink")
	}
	return filepath.Join(root, engine, "classes") + string(os.PathListSeparator) + filepath.Join(root, engine, "libs", "*")
}
