//go:build bench && kafka

package kafka_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
)

// BenchmarkScreens times what an operator waits for: the status, the check, the previews and the console's pages. Three
// nodes with default settings mirror three brokers that are 80 ms away. Each topic has ten partitions with a record, and a group.
func BenchmarkScreens(b *testing.B) {
	for _, partitions := range []int{100, 10_000} {
		b.Run(fmt.Sprint("partitions=", partitions), func(b *testing.B) { measureScreens(b, partitions) })
	}
}

func measureScreens(b *testing.B, partitions int) {
	dir, err := os.MkdirTemp("/dev/shm", "kafka") // in production, Kafka does not share the standby's disk
	must.NoError(b, err)
	b.Cleanup(func() { must.NoError(b, os.RemoveAll(dir)) })
	kafka := cluster.Start(b, cluster.Options{
		Brokers: 3, Combined: true, RoundTrip: regionRoundTrip, Dir: dir, Authorizer: true,
		JVM:   []string{"-Xmx1g", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"},
		Props: map[string]string{"broker.session.timeout.ms": "60000", "allow.everyone.if.no.acl.found": "true"},
	})
	topics := make([]string, partitions/topicWidth)
	for i := range topics {
		topics[i] = fmt.Sprintf("orders-%04d", i)
	}
	atKafka := client(b, kafka.Bootstrap(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for some := range slices.Chunk(topics, 20) {
		created, err := kadm.NewClient(atKafka).CreateTopics(b.Context(), topicWidth, 1, nil, some...)
		must.NoError(b, err)
		must.NoError(b, created.Error())
	}
	writeAndCommit(b, atKafka, topics, 1)
	standby := site.NewTidemark(b, site.TidemarkOptions{Nodes: 3})
	standby.Start()
	standby.Mirror("create", "--source", kafka.DistantBootstrap())
	standby.Mirror("wait", "--timeout", "15m")
	s := stopwatch{b, standby}

	s.timeCommand("status", "status")
	s.timeCommand("check", "check")
	s.timeCommand("failover-preview", "failover", "--dry-run")
	s.timeCommand("switchover-preview", "switchover", "--dry-run")
	s.timeCommand("restore-preview", "restore", "--at", "5s", "--prefix", "old.", "--dry-run")
	s.timePages("overview", "partitions", "clients", "restore", "operations", "brokers", "topics", "topic?name="+topics[0],
		"groups", "events", "vault")

	standby.Mirror("failover", "--yes")
	writeAndCommit(b, client(b, standby.Direct(), kgo.RecordPartitioner(kgo.ManualPartitioner())), topics, 2)
	s.timeCommand("promoted-status", "status")
	s.timeCommand("return-preview", "return", "--dry-run")
}

// writeAndCommit adds a record to each partition, and commits an offset for each topic's group.
func writeAndCommit(b *testing.B, c *kgo.Client, topics []string, offset int64) {
	for some := range slices.Chunk(topics, 100) {
		var records []*kgo.Record
		for _, topic := range some {
			for n := range int32(topicWidth) {
				records = append(records, &kgo.Record{Topic: topic, Partition: n, Value: make([]byte, 100)})
			}
		}
		must.NoError(b, c.ProduceSync(b.Context(), records...).FirstErr())
	}
	for _, topic := range topics {
		offsets := kadm.Offsets{}
		for n := range int32(topicWidth) {
			offsets.AddOffset(topic, n, offset, -1)
		}
		eventually(b, time.Minute, "commit", func() error {
			return kadm.NewClient(c).CommitAllOffsets(b.Context(), "readers-"+topic, offsets)
		})
	}
}

type stopwatch struct {
	b       *testing.B
	standby *site.Tidemark
}

func (s stopwatch) report(name string, seconds []float64) {
	slices.Sort(seconds)
	s.b.ReportMetric(seconds[len(seconds)/2], "s-"+name)
	s.b.Logf("%s: %.2f s", name, seconds)
}

// timeCommand includes the start of the command's process.
func (s stopwatch) timeCommand(name, operation string, args ...string) {
	var seconds []float64
	for range 3 {
		began := time.Now()
		_, err := s.standby.TryMirror(operation, args...)
		seconds = append(seconds, time.Since(began).Seconds())
		if err != nil {
			s.b.Errorf("%s: %.2000v", name, err)
		}
	}
	s.report(name, seconds)
}

func (s stopwatch) timePages(views ...string) {
	url := "http://" + s.standby.Nodes[0].HTTP + "/"
	browser := exec.CommandContext(s.b.Context(), "node", append([]string{"../browser/pages.bench.js", url}, views...)...)
	browser.Stderr = os.Stderr
	out, err := browser.Output()
	must.NoError(s.b, err)
	var times map[string][]float64
	must.NoError(s.b, json.Unmarshal(out, &times))
	for _, view := range views {
		name, _, _ := strings.Cut(view, "?")
		s.report("page-"+name, times[view])
	}
}
