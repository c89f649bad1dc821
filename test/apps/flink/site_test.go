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

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/site"
)

const (
	waitLimit  = 2 * time.Minute
	poll       = 100 * time.Millisecond
	partitions = 2
)

type broker interface {
	Kill(id int)
	Restart(id int)
}

// tidemarkSource stands in for Kafka if TIDEMARK_FLINK_SOURCE is tidemark. It cannot be routed.
type tidemarkSource struct{ node *process.Node }

func (s tidemarkSource) Kill(int)    { s.node.Kill() }
func (s tidemarkSource) Restart(int) { s.node.StartReady() }

// clusters are one Kafka broker and its standby of one node.
type clusters struct {
	t       *testing.T
	kafka   broker
	standby *site.Tidemark
	node    *process.Node
	// source is Kafka's own address. address is the one that applications are given.
	source, address string
}

// startClusters puts HAProxy in front of both if routed is set.
func startClusters(t *testing.T, routed bool) *clusters {
	standby := site.NewTidemark(t, site.TidemarkOptions{})
	s := &clusters{t: t, standby: standby, node: standby.Nodes[0]}
	if os.Getenv("TIDEMARK_FLINK_SOURCE") == "tidemark" && !routed {
		source := site.NewTidemark(t, site.TidemarkOptions{Name: "source"})
		source.Start()
		standby.Start()
		s.kafka = tidemarkSource{source.Nodes[0]}
		s.source, s.address = source.Direct(), source.Direct()
		return s
	}
	started := site.Start(t, site.Options{Standby: standby, RouteBrokers: routed})
	s.kafka = started.Kafka
	s.source, s.address = started.Kafka.Direct(), started.Address
	return s
}

// mirror runs an operation that must succeed, and returns all its output without line breaks.
func (s *clusters) mirror(operation string, args ...string) string {
	s.t.Helper()
	output := s.standby.Mirror(operation, args...)
	s.t.Logf("mirror %s %s\n%s", operation, strings.Join(args, " "), output)
	return strings.Join(strings.Fields(output), " ")
}

func (s *clusters) startMirror() {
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

// context bounds one request or read.
func (s *clusters) context() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), waitLimit)
	s.t.Cleanup(cancel)
	return ctx
}

func (s *clusters) createTopics(names ...string) {
	admin := kclient.Admin(s.t, s.source)
	defer admin.Close()
	created, err := admin.CreateTopics(s.context(), partitions, 1, nil, names...)
	must.NoError(s.t, err, created.Error())
}

func numbers(from, to int) (list []int) {
	for n := from; n < to; n++ {
		list = append(list, n)
	}
	return list
}

func (s *clusters) write(address string, values []int, topics ...string) {
	s.t.Helper()
	var records []*kgo.Record
	for _, topic := range topics {
		for _, n := range values {
			records = append(records, &kgo.Record{Topic: topic, Partition: int32(n % partitions), Value: strconv.AppendInt(nil, int64(n), 10)})
		}
	}
	must.NoError(s.t, kclient.Produce(s.context(), address, records))
}

// read returns a topic's sorted values.
func (s *clusters) read(address, topic string, scope kclient.Scope) (values []int) {
	s.t.Helper()
	records, err := kclient.Read(s.context(), address, scope, []string{topic})
	must.NoError(s.t, err)
	for _, r := range records {
		n, err := strconv.Atoi(string(r.Value))
		must.NoError(s.t, err)
		values = append(values, n)
	}
	slices.Sort(values)
	return values
}

// awaitWritten waits for values in a topic, whether they are committed or not.
func (s *clusters) awaitWritten(address, topic string, want []int) {
	s.t.Helper()
	await.NoErrorEvery(s.t, poll, waitLimit, topic+" has the records", func() error {
		got := s.read(address, topic, kclient.Written)
		if i := slices.IndexFunc(want, func(n int) bool { return !slices.Contains(got, n) }); i >= 0 {
			return fmt.Errorf("%d is missing", want[i])
		}
		return nil
	})
}

// compare fails unless a read_committed consumer gets each value exactly once.
func (s *clusters) compare(address, topic string, want []int) error {
	s.t.Helper()
	if got := s.read(address, topic, kclient.Stable); !slices.Equal(got, want) {
		return fmt.Errorf("%s has %d records, want %d: %v", topic, len(got), len(want), got)
	}
	return nil
}

// classPath is that of an engine that build-java has prepared.
func classPath(t *testing.T, engine string) string {
	root := os.Getenv("TIDEMARK_FLINK_JOBS")
	if root == "" {
		t.Fatal("TIDEMARK_FLINK_JOBS is not set: run make flink")
	}
	return filepath.Join(root, engine, "classes") + string(os.PathListSeparator) + filepath.Join(root, engine, "libs", "*")
}
