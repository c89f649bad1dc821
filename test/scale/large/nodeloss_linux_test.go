//go:build limits

package large

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/operator/browse"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

var replicas = flag.Int("replicas", 3, "replication factor of the mirror in TestNodeLoss")

// TestNodeLoss mirrors on three nodes, loses one, goes on mirroring, and fails over consistently without it.
func TestNodeLoss(t *testing.T) {
	source := startNodes(t, "source", 1)[0]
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
	producer := kclient.New(t, source.Addr, kclient.Partitioned())
	for p := range int32(partitionsPerTopic) {
		must.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: last, Partition: p}).FirstErr())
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
	began, written := time.Now(), make(chan error, 1)
	go func() { written <- appendOnceWritable(t, nodes[1], last, began) }()
	nodes[0].Run("mirror", "failover", "m", "--consistent", "--yes")
	t.Logf("the consistent failover took %s", time.Since(began).Round(time.Second))
	must.NoError(t, checkWritable(nodes[1]))
	checkOffsets(t, nodes[1], commits)
	must.NoError(t, <-written)
}

// appendOnceWritable writes the second record of each of a topic's partitions, and logs when the last one was accepted.
func appendOnceWritable(t *testing.T, n *process.Node, topic string, began time.Time) error {
	producer, err := kclient.Open(n.Addr, kclient.Partitioned(), kgo.MetadataMinAge(time.Second))
	if err != nil {
		return err
	}
	defer producer.Close()
	var left []*kgo.Record
	for p := range int32(partitionsPerTopic) {
		left = append(left, &kgo.Record{Topic: topic, Partition: p})
	}
	for len(left) > 0 {
		results := producer.ProduceSync(t.Context(), left...)
		left = nil
		for _, r := range results {
			switch {
			case errors.Is(r.Err, kerr.PolicyViolation):
				left = append(left, &kgo.Record{Topic: topic, Partition: r.Record.Partition})
			case r.Err != nil || r.Record.Offset != 1:
				return fmt.Errorf("%s-%d: a new record has offset %d: %v", topic, r.Record.Partition, r.Record.Offset, r.Err)
			}
		}
		time.Sleep(100 * time.Millisecond) // the application's backoff
	}
	t.Logf("the busy partitions accepted writes after %s", time.Since(began).Round(100*time.Millisecond))
	return nil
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
