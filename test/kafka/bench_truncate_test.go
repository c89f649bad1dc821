//go:build bench && kafka

package kafka_test

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// BenchmarkTruncation times the way back to a Kafka that has crashed with a tail and is 80 ms away, until the
// standby is complete again. TIDEMARK_TRUNCATE_MIB has the smaller stored size, and what is written since.
func BenchmarkTruncation(b *testing.B) {
	storedText, newText, _ := strings.Cut(cmp.Or(os.Getenv("TIDEMARK_TRUNCATE_MIB"), "2048,100"), ",")
	stored, err := strconv.Atoi(storedText)
	must.NoError(b, err)
	written, err := strconv.Atoi(newText)
	must.NoError(b, err)
	var small, large float64
	b.Run(fmt.Sprintf("truncate-%dMiB", stored), func(b *testing.B) { small = timeWayBack(b, stored, written, true) })
	b.Run(fmt.Sprintf("truncate-%dMiB", 10*stored), func(b *testing.B) {
		if large = timeWayBack(b, 10*stored, written, true); small > 0 {
			b.ReportMetric(large/small, "x-smaller")
		}
	})
	b.Run(fmt.Sprintf("rebuild-%dMiB", 10*stored), func(b *testing.B) {
		if rebuild := timeWayBack(b, 10*stored, written, false); large > 0 {
			b.ReportMetric(rebuild/large, "x-truncation")
		}
	})
}

// timeWayBack returns the seconds from the operator's first command on. They include Kafka's start.
func timeWayBack(b *testing.B, storedMiB, newMiB int, truncates bool) float64 {
	const topic, partitions = "orders", 6
	kafka := cluster.Start(b, cluster.Options{RoundTrip: regionRoundTrip})
	r := newRoundTrip(b, kafka.Bootstrap(), 1)
	fill := func(bootstrap string, mib int) {
		producer := client(b, bootstrap, kgo.ProducerBatchCompression(kgo.NoCompression()),
			kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		defer producer.Close()
		produceSized(b, producer, topic, int64(mib)*recordsPerMiB, func(int64) int { return 1 << 20 / recordsPerMiB })
	}
	createTopic(r.ctx, b, client(b, r.kafka), topic, partitions, 1)
	fill(r.kafka, storedMiB)
	r.mirror("create", "--source", r.kafka)
	runLong(b, r.nodes[0], "wait", "--timeout", "2h")
	r.mirror("failover", "--yes")
	fill(r.kafka, 1)
	kafka.KillAll()
	fill(r.here, newMiB)
	api := relay.StartLink(b, r.nodes[0].http)
	api.SetRoundTrip(regionRoundTrip)

	began, last := time.Now(), time.Now()
	lap := func(unit string) {
		b.ReportMetric(time.Since(last).Seconds(), unit)
		last = time.Now()
	}
	options := []string{"--yes", "--wait", "10m", "--to", kafka.DistantBootstrap()}
	if truncates {
		r.expect(0, "from 6 replicas", "kafka", "truncate", "standby", "--yes",
			"--log-dirs", kafka.Node(1).DataDir(), "--api", "http://"+api.Addr().String())
		lap("s-truncate")
	} else {
		options = append(options, "--rebuild", topic)
	}
	kafka.RestartAll()
	r.ends(r.kafka, topic)
	lap("s-kafka-start")
	runLong(b, r.nodes[0], "return", options...)
	lap("s-return")
	runLong(b, r.nodes[0], "wait", "--timeout", "2h")
	lap("s-standby")
	took := time.Since(began).Seconds()
	b.ReportMetric(took, "s-in-all")
	return took
}

// runLong runs an operation on the mirror without the fixture's time limit for commands.
func runLong(b *testing.B, n *node, operation string, options ...string) string {
	args := append([]string{"mirror", operation, "standby", "--api", "http://" + n.http}, options...)
	out, err := exec.CommandContext(b.Context(), n.Bin, args...).CombinedOutput()
	if err != nil {
		b.Fatalf("mirror %s: %v\n%s", operation, err, out)
	}
	return string(out)
}
