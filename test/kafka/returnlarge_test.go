//go:build kafka

package kafka_test

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

const (
	largePartitions = 5
	largeTimeout    = 20 * time.Minute
)

// The plan, and one group's offsets, exceed what one metadata value and one commit can hold.
func TestLargeReturn(t *testing.T) {
	tier.Long(t)
	count, err := strconv.Atoi(cmp.Or(os.Getenv("TIDEMARK_RETURN_TOPICS"), "2400"))
	must.NoError(t, err)
	kafka := cluster.Start(t, cluster.Options{JVM: []string{"-Xmx2g", "-XX:+UseSerialGC"}, Props: map[string]string{
		"log.index.size.max.bytes": "4096", "broker.session.timeout.ms": "120000", "log.cleaner.backoff.ms": "3600000"}})
	r := newRoundTrip(t, kafka.AdminBootstrap(), 1)
	r.ctx = testContext(t, time.Hour)
	node, last := r.nodes[0], time.Now()
	lap := func(what string) { t.Logf("%s: %s", what, time.Since(last).Round(time.Second)); last = time.Now() }

	topics := r.createMany(count)
	r.writeEach(r.kafka, topics, "before")
	lap("topics created")
	r.mirror("create", "--source", r.kafka, "--config", "mirror.metadata.refresh.ms=30000")
	r.awaitLarge(count*largePartitions, 1)
	r.mirror("failover", "--yes")
	r.writeEach(r.here, topics, "after")
	offsets := r.commitEach(topics)
	want := r.read(r.here, topics...)
	lap("mirrored, failed over and written")

	r.mirror("return", "--yes", "--copy-only", "--timeout", "10m")
	lap("planned, copied and verified")
	if parts := r.expect(0, "", "meta", "mirror-parts/"); count >= 2400 && !strings.Contains(parts, "bytes") {
		t.Errorf("the plan fits into one value:\n%s", parts)
	}
	node.kill()
	node.start()
	node.waitReady()
	lap("killed and restarted")
	r.mirror("return", "--yes", "--timeout", "10m")
	st, err := r.api.ReturnStatus(r.ctx, "standby")
	if err != nil || st.Phase != meta.ReturnDone || len(st.Partitions) != count*largePartitions {
		t.Fatalf("phase %s with %d partitions: %v", st.Phase, len(st.Partitions), err)
	}
	lap(fmt.Sprintf("cutover with a pause of %d ms, and standby again", st.PauseMs))

	r.requireEqual(want, r.read(r.kafka, topics...))
	moved, err := r.admin(r.kafka).FetchOffsets(r.ctx, "wide")
	must.NoError(r.t, err, moved.Error())
	if got := slices.DeleteFunc(moved.Sorted(), func(o kadm.OffsetResponse) bool { return o.At != 2 }); len(got) != offsets {
		t.Errorf("Kafka has %d of the group's %d offsets", len(got), offsets)
	}
	r.requireSettings(topics[0])
	r.requireSettings(topics[count-1])
	r.awaitLarge(count*largePartitions, 2)
	lap("compared and mirrored again")
}

func (r *roundTrip) createMany(count int) (topics []string) {
	for i := range count {
		topics = append(topics, fmt.Sprintf("large-%05d", i))
	}
	admin := r.admin(r.kafka)
	admin.SetTimeoutMillis(120_000)
	for names := range slices.Chunk(topics, 100) {
		created, err := admin.CreateTopics(r.ctx, largePartitions, 1, nil, names...)
		must.NoError(r.t, err, created.Error())
		eventually(r.t, largeTimeout, "the topics have leaders", func() error {
			ends, err := admin.ListEndOffsets(r.ctx, names...)
			return cmp.Or(err, ends.Error())
		})
	}
	return topics
}

// writeEach produces one record to every partition.
func (r *roundTrip) writeEach(bootstrap string, topics []string, value string) {
	for names := range slices.Chunk(topics, 200) {
		var records []*kgo.Record
		for _, topic := range names {
			for n := range int32(largePartitions) {
				records = append(records, &kgo.Record{Topic: topic, Partition: n, Value: fmt.Append(nil, value, topic, n)})
			}
		}
		must.NoError(r.t, kclient.Produce(r.ctx, bootstrap, records, kgo.UnknownTopicRetries(-1),
			kgo.ProduceRequestTimeout(time.Minute)))
	}
}

// commitEach gives the group "wide" offset 2 on every partition here.
func (r *roundTrip) commitEach(topics []string) (count int) {
	admin := r.admin(r.here)
	for names := range slices.Chunk(topics, 200) {
		var offsets kadm.Offsets
		for _, topic := range names {
			for n := range int32(largePartitions) {
				offsets.Add(kadm.Offset{Topic: topic, Partition: n, At: 2, LeaderEpoch: -1, Metadata: strings.Repeat("m", 100)})
				count++
			}
		}
		eventually(r.t, largeTimeout, "commit", func() error { return admin.CommitAllOffsets(r.ctx, "wide", offsets) })
	}
	return count
}

// awaitLarge waits until all partitions are mirrored up to an offset. It polls rarely, because a status is expensive.
func (r *roundTrip) awaitLarge(partitions int, end int64) {
	poll := time.NewTicker(5 * time.Second)
	defer poll.Stop()
	eventually(r.t, largeTimeout, "the standby has caught up", func() error {
		<-poll.C
		st, err := r.api.Status(r.ctx, "standby")
		done := 0
		for _, p := range st.Partitions {
			if p.State == meta.MirrorMirroring && int64(p.End) == end {
				done++
			}
		}
		if err == nil && done != partitions {
			err = fmt.Errorf("%d of %d partitions", done, partitions)
		}
		return err
	})
}
