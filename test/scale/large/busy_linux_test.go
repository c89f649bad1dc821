//go:build limits

package large

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

var (
	busyTopics = flag.Int("busy-topics", 6, "topics of 50 partitions that each get a record every five seconds")
	busyFor    = flag.Duration("busy-for", 3*time.Minute, "how long metadata writes are counted")
)

// Busy partitions leave their records alone, and a failover still knows what it loses after one
// node has restarted and another is gone with its disk.
func TestBusyPartitions(t *testing.T) {
	source, nodes := startNodes(t, "source", 1)[0], startCluster(t)
	createTopics(t, source, *busyTopics)
	producer := kclient.New(t, source.Addr, kclient.Partitioned())
	var written []time.Time // when each offset was acknowledged on all partitions
	produce := func() {
		var records []*kgo.Record
		for i := range *busyTopics * partitionsPerTopic {
			records = append(records, &kgo.Record{Topic: topicName(i / partitionsPerTopic), Partition: int32(i % partitionsPerTopic)})
		}
		must.NoError(t, producer.ProduceSync(t.Context(), records...).FirstErr())
		written = append(written, time.Now())
	}
	produce()
	nodes[0].Run("mirror", "create", "m", "--source", source.Addr)
	poll(t, "the first copy", func() error { _, err := nodes[0].Try("mirror", "wait", "m"); return err })

	counter := writeCounter{revisions: map[string]int64{}, writes: map[string]int{}, bytes: map[string]int{}}
	counter.poll(t, nodes[0])
	clear(counter.writes)
	clear(counter.bytes)
	ticker, began := time.NewTicker(5*time.Second), time.Now()
	defer ticker.Stop()
	for ; time.Since(began) < *busyFor; <-ticker.C {
		produce()
		counter.poll(t, nodes[0])
	}
	for kind, n := range counter.writes {
		t.Logf("%s: %.1f values and %.0f bytes a minute", kind, float64(n)/busyFor.Minutes(), float64(counter.bytes[kind])/busyFor.Minutes())
	}
	if n := counter.writes["partitions"]; n >= *busyTopics*partitionsPerTopic {
		t.Errorf("%d partition records were rewritten", n)
	}

	source.Kill()
	lost := time.Now()
	nodes[1].Kill()
	nodes[1].StartReady()
	nodes[2].Kill()
	poll(t, "the failover", func() error { _, err := nodes[0].Try("mirror", "failover", "m", "--yes"); return err })
	checkLoss(t, nodes[0], written, lost)
}

// checkLoss requires every promotion to know the source as it was at most a minute before it was lost.
func checkLoss(t *testing.T, n *process.Node, written []time.Time, lost time.Time) {
	const slack = 15 * time.Second // for the pause between records, and a loaded machine
	var st status.Status
	if err := json.Unmarshal([]byte(n.Run("mirror", "status", "m", "-o", "json")), &st); err != nil || len(st.Partitions) != *busyTopics*partitionsPerTopic {
		t.Fatalf("%d partitions: %v", len(st.Partitions), err)
	}
	var end types.Offset
	for int(end) < len(written) && lost.Sub(written[end]) > time.Minute+slack {
		end++
	}
	var oldest time.Duration
	var wrong []string
	for _, p := range st.Partitions {
		age := lost.Sub(time.UnixMilli(int64(p.Loss.SeenAt)))
		if oldest = max(oldest, age); !p.Loss.Known || p.Loss.SrcEnd < end || age > time.Minute+slack {
			wrong = append(wrong, fmt.Sprintf("%s-%d: %+v", p.Topic, p.Partition, *p.Loss))
		}
	}
	if t.Logf("the oldest source offsets were seen %s before the source was lost", oldest.Round(time.Second)); len(wrong) > 0 {
		t.Errorf("%d partitions do not know that the source reached offset %d; %s", len(wrong), end, wrong[0])
	}
}

// writeCounter counts the metadata values that change between polls, by the first part of their keys.
type writeCounter struct {
	revisions     map[string]int64
	writes, bytes map[string]int
}

func (c writeCounter) poll(t *testing.T, n *process.Node) {
	file := filepath.Join(t.TempDir(), "backup")
	n.Run("cluster", "backup", file)
	backup, err := os.ReadFile(file)
	must.NoError(t, err)
	for line := range bytes.Lines(backup) {
		var kv struct {
			Key, Value string
			Mod        int64
		}
		must.NoError(t, json.Unmarshal(line, &kv))
		if kind, _, _ := strings.Cut(kv.Key, "/"); c.revisions[kv.Key] != kv.Mod {
			c.revisions[kv.Key] = kv.Mod
			c.writes[kind]++
			c.bytes[kind] += len(kv.Key) + len(kv.Value)
		}
	}
}
