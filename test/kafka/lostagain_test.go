//go:build kafka

package kafka_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/relay"
)

// TestKafkaIsLostRightAfterARoundTrip throttles the mirror, so that it has not copied the returned records back when Kafka
// and one of the three nodes are lost.
func TestKafkaIsLostRightAfterARoundTrip(t *testing.T) {
	front := relay.Start(t)
	kafka := shareKafka(t, cluster.Options{Advertised: []int{front.Port()}})
	broker := fmt.Sprint("127.0.0.1:", kafka.Node(1).Port)
	front.Point(broker)
	r := newRoundTrip(t, front.Addr(), 3, "default.replication.factor=3")
	topics := []string{"orders", "payments", "rebuilt", "state"}
	cl := client(t, r.kafka)
	for _, topic := range topics[:3] {
		createTopic(r.ctx, t, cl, topic, 2, 1)
	}
	createTopic(r.ctx, t, cl, "state", 1, 1, "cleanup.policy", "compact", "segment.ms", "100", "min.cleanable.dirty.ratio", "0.01")
	r.write(r.kafka, "orders", 0, 5, "old")
	r.mirror("create", "--source", r.kafka)
	r.awaitStandby(r.kafka, topics...)
	r.mirror("switchover", "--yes", "--no-fence", "--settle", "500ms")

	r.transact(r.here, "payments", 8)
	for range 10 {
		for _, topic := range topics {
			r.write(r.here, topic, 0, 100, strings.Repeat("x", 10_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
		}
	}
	for _, topic := range topics {
		r.commit(r.here, "readers", topic, 900)
	}
	shares := &shareCase{restoreCase: restoreCase{returnCase: returnCase{roundTrip: r}}, topic: "orders"}
	shares.moveStart(r.here, "workers", 800)
	want := r.read(r.here, topics...)
	if kept := len(want["state-0 committed"]); kept != 1000 {
		t.Fatalf("compaction has left %d of the stay's records", kept)
	}
	r.mirror("alter", "-c", "mirror.throttle.bytes.per.second=1000", "--yes")
	if preview := r.mirror("return", "--dry-run", "--rebuild", "rebuilt"); strings.Contains(preview, "--renumber") {
		t.Errorf("the preview recommends renumbering:\n%s", preview)
	}
	r.goBack(0, "", "--rebuild", "rebuilt")
	r.write(r.kafka, "orders", 1, 3, "newer")

	front.Point("")
	r.nodes[2].kill()
	began := time.Now()
	r.expect(0, "restored as they were at the cutover", "mirror", "failover", "standby", "--yes")
	t.Logf("the failover took %s", time.Since(began))
	got := r.read(r.here, topics...)
	for _, key := range []string{"state-0 committed", "state-0 uncommitted"} { // the cleaner may now remove the older values
		want[key], got[key] = want[key][900:], got[key][max(0, len(got[key])-100):]
	}
	r.requireEqual(want, got)
	for _, topic := range topics {
		r.awaitCommitted(r.here, "readers", topic, 900)
	}
	r.awaitStart(r.here, "workers", "orders", 800)

	r.nodes[2].start()
	r.nodes[2].waitReady()
	front.Point(broker)
	r.write(r.here, "orders", 0, 5, "second stay")
	r.mirror("alter", "-c", "mirror.throttle.bytes.per.second=-1", "--yes")
	want = r.read(r.here, topics[:3]...) // Kafka compacts the state once it is the primary
	tail := r.read(r.kafka, "orders")
	for _, key := range []string{"orders-1 committed", "orders-1 uncommitted"} {
		want[key] = tail[key]
	}
	r.goBack(0, "", "--append", "orders", "--no-deliver")
	r.awaitStandby(r.kafka, topics...)
	r.requireEqual(want, r.read(r.kafka, topics[:3]...))
	r.requireEqual(want, r.read(r.here, topics[:3]...))
}
