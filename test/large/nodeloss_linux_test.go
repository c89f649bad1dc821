//go:build limits

package large

import (
	"encoding/json"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/browse"
	"tidemark/test/process"
)

var replicas = flag.Int("replicas", 3, "replication factor of the mirror in TestNodeLoss")

// TestNodeLoss mirrors on three nodes, loses one, goes on mirroring, and fails over consistently without it.
func TestNodeLoss(t *testing.T) {
	source := startNode(t, 1)
	commits := fillSource(t, source)
	nodes := startCluster(t)
	// Four nodes share this machine, so they poll the source less often than by default.
	nodes[0].Run("mirror", "create", "m", "--source", source.Addr, "-c", fmt.Sprint("mirror.replication.factor=", *replicas),
		"-c", "mirror.group.sync.ms=60000", "-c", "mirror.metadata.refresh.ms=30000")
	poll(t, "every partition is copied", func() error { return checkCaughtUp(nodes[0]) })
	awaitPoint(t, nodes[0])
	logIdleCost(t, nodes)

	nodes[2].Kill()
	poll(t, "the other nodes have taken over", func() error { return checkCaughtUp(nodes[0]) })
	last := topicName(*topics - 1)
	producer, err := kgo.NewClient(kgo.SeedBrokers(source.Addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	for p := range int32(partitionsPerTopic) {
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: last, Partition: p}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	poll(t, "a point after the new records", func() error {
		p, _, err := preview(nodes[0])
		for _, at := range p.Partitions {
			if err == nil && at.Topic == last && at.CutAt != 1 {
				err = fmt.Errorf("%s-%d would end at %d", at.Topic, at.Partition, at.CutAt)
			}
		}
		return err
	})

	source.Kill()
	deleteGroups(t, nodes[0], commits)
	began := time.Now()
	nodes[0].Run("mirror", "failover", "m", "--consistent", "--yes")
	t.Logf("the consistent failover took %s", time.Since(began).Round(time.Second))
	if err := checkWritable(nodes[1]); err != nil {
		t.Fatal(err)
	}
	checkOffsets(t, nodes[1], commits)
	ends, err := admin(t, nodes[1]).ListEndOffsets(t.Context(), last)
	for p := range int32(partitionsPerTopic) {
		if end, _ := ends.Lookup(last, p); err != nil || end.Offset != 1 {
			t.Fatalf("%s-%d ends at %+v: %v", last, p, end, err)
		}
	}
}

// logIdleCost measures the size of the metadata, and the nodes for a minute without traffic.
func logIdleCost(t *testing.T, nodes []*process.Node) {
	var before []float64
	for _, n := range nodes {
		before = append(before, process.CPUSeconds(t, n.PID()))
	}
	time.Sleep(time.Minute)
	for i, n := range nodes {
		idle := (process.CPUSeconds(t, n.PID()) - before[i]) / time.Minute.Seconds()
		t.Logf("node %d used %.0f CPU seconds to copy, and idles at %.0f%% of a core with %.0f MiB", i+1, before[i], 100*idle, process.ResidentMiB(t, n.PID()))
	}
	counter := writeCounter{revisions: map[string]int64{}, writes: map[string]int{}, bytes: map[string]int{}}
	counter.poll(t, nodes[0])
	t.Logf("bytes of metadata: %v", counter.bytes)
}

// checkCaughtUp returns nil if a leader reports on every partition, and none lags.
func checkCaughtUp(n *process.Node) error {
	out, err := n.Try("mirror", "status", "m", "-o", "json")
	var s browse.Summary
	if err == nil {
		err = json.Unmarshal([]byte(out), &s.Status)
	}
	if err != nil {
		return err
	}
	s = browse.Summarize(s.Status)
	if loss := s.Status.Loss; s.Partitions < *topics*partitionsPerTopic || s.Troubled+loss.Unknown+loss.Behind > 0 {
		return fmt.Errorf("%d partitions, %d with a problem: %+v", s.Partitions, s.Troubled, loss)
	}
	return nil
}
