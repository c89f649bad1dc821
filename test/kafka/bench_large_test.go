//go:build bench && kafka

package kafka_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/base/clock"
	"tidemark/test/fixture/process"
)

const quietTopicPartitions = 50

func quietTopic(i int) string { return fmt.Sprintf("quiet-%05d", i) }

// BenchmarkLargeMirror mirrors quiet topics from a Tidemark node with this build and with the last
// release, first a tenth of them and then all. docs/internals/benchmarks.md describes the method.
func BenchmarkLargeMirror(b *testing.B) {
	binaries := map[string]string{thisBuild: binary(b), lastRelease: os.Getenv("TIDEMARK_OLD_BIN")}
	if binaries[lastRelease] == "" {
		b.Fatal("run make bench B=large")
	}
	runs := map[string]int{thisBuild: option(b, "RUNS", 3)}
	runs[lastRelease] = option(b, "RELEASE_RUNS", runs[thisBuild])
	source, total := startNode(b, "serve"), option(b, "PARTITIONS", 50_000)/quietTopicPartitions
	defer discard(source)
	source.waitReady()
	results := newTable(b)
	for b.Loop() {
		created := 0
		for _, topics := range []int{total / 10, total} {
			fillQuietTopics(b, source, created, topics)
			created = topics
			for run := range max(runs[thisBuild], runs[lastRelease]) {
				for _, build := range []string{thisBuild, lastRelease} {
					if run >= runs[build] {
						continue
					}
					measureLargeMirror(b, source, binaries[build], topics, topics == total, func(name string, value float64) {
						name = fmt.Sprintf("%d partitions: %s", topics*quietTopicPartitions, name)
						fmt.Printf("%s, %s: %.3g\n", build, name, value)
						results.add(build, name, value)
					})
				}
			}
		}
	}
	var out strings.Builder
	for _, name := range results.names {
		of := results.runs[name]
		fmt.Fprintf(&out, "| %s | %s | %s | %.2f |\n", name, short(of[thisBuild]), short(of[lastRelease]), median(of[thisBuild])/median(of[lastRelease]))
	}
	fmt.Printf("Load average %s\n| | This build | Release | Ratio |\n|---|---|---|---|\n%s", loadAverage(), &out)
}

func fillQuietTopics(b *testing.B, source *node, from, to int) {
	cl := plainProducer(b, source)
	defer cl.Close()
	for t := from; t < to; t++ {
		createTopic(b.Context(), b, cl, quietTopic(t), quietTopicPartitions, 1)
	}
	produceEach(b, cl, (to-from)*quietTopicPartitions, func(i int) *kgo.Record {
		return &kgo.Record{Topic: quietTopic(from + i/quietTopicPartitions), Partition: int32(i % quietTopicPartitions), Value: []byte("v")}
	})
}

func measureLargeMirror(b *testing.B, source *node, bin string, topics int, idle bool, report func(string, float64)) {
	// The first copy's checkpoints are written back up to a minute after it. Go forces a collection every two minutes.
	const settle, window = 90 * time.Second, 2 * time.Minute
	n := newNode(b, "standby", "--source", source.kafka)
	defer discard(n)
	n.Bin, n.CLI = bin, bin
	timed := func(name string, f func()) {
		began := time.Now()
		f()
		report(name+", s", time.Since(began).Seconds())
	}
	timed("first copy", func() { n.StartReady(); awaitQuietTopics(b, n, topics) })
	if idle {
		time.Sleep(settle)
		before := process.CPUSeconds(b, n.PID())
		time.Sleep(window)
		report("idle CPU, % of a core", 100*(process.CPUSeconds(b, n.PID())-before)/window.Seconds())
		report("resident KiB per partition", 1024*process.ResidentMiB(b, n.PID())/float64(topics*quietTopicPartitions))
	}
	timed("mirror check", func() {
		if code, out, errOut := n.Command("mirror", "check", "standby"); code != 0 {
			b.Logf("mirror check with %s exits with %d: %.300s%.300s", bin, code, out, errOut)
		}
	})
	timed("mirror status", func() { n.Run("mirror", "status", "standby") })
	timed("failover", func() { n.Run("mirror", "failover", "standby", "--yes") })
}

// awaitQuietTopics waits until a client sees every record. It asks about one topic at a time,
// because a status of the whole mirror would be a large part of the load.
func awaitQuietTopics(b *testing.B, n *node, topics int) {
	admin := kadm.NewClient(client(b, n.kafka, kgo.MetadataMinAge(10*time.Millisecond), kgo.RequestRetries(0)))
	defer admin.Close()
	for t, deadline := 0, time.Now().Add(30*time.Minute); t < topics; {
		ends, err := admin.ListEndOffsets(b.Context(), quietTopic(t))
		copied := 0
		ends.Each(func(o kadm.ListedOffset) { copied += int(max(o.Offset, 0)) })
		if copied == quietTopicPartitions {
			t++
		} else if time.Now().After(deadline) {
			b.Fatalf("%s has %d records: %v", quietTopic(t), copied, err)
		} else {
			time.Sleep(100 * time.Millisecond)
		}
	}
}

// discard kills a node and deletes its logs concurrently, which saves minutes.
func discard(n *node) {
	n.kill()
	paths, _ := filepath.Glob(filepath.Join(n.Dir, "quiet-*"))
	_ = clock.Each(context.Background(), len(paths), 32, func(i int) { _ = os.RemoveAll(paths[i]) }) // TempDir reports what is left
}
