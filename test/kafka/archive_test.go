//go:build kafka

package kafka_test

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/seaweed"
)

// TestArchiveOutlivesBothClusters loses Kafka and the standby, rebuilds from a locked bucket and returns to a new Kafka.
func TestArchiveOutlivesBothClusters(t *testing.T) {
	url, topics := seaweed.Start(t).CreateBucket(seaweed.Locked), []string{"compacted", "plain", "transactional"}
	old := cluster.Start(t, cluster.Options{Props: map[string]string{"log.cleaner.backoff.ms": "200"}})
	source := old.Bootstrap()
	lost := newRoundTrip(t, source, 1, "archive.url="+url, "archive.interval.ms=300")
	cl := client(t, source)
	createTopic(lost.ctx, t, cl, "plain", 2, 1)
	createTopic(lost.ctx, t, cl, "transactional", 2, 1)
	createTopic(lost.ctx, t, cl, "compacted", 1, 1, "cleanup.policy", "compact", "segment.ms", "100", "min.cleanable.dirty.ratio", "0.01")
	lost.write(source, "compacted", 0, 30, "overwritten")
	eventually(t, time.Minute, "Kafka has compacted", func() error {
		lost.write(source, "compacted", 0, 20, "old")
		if first := lost.read(source, "compacted")["compacted-0 committed"][0]; strings.HasPrefix(first, "0 ") {
			return fmt.Errorf("the first record is %s", first)
		}
		return nil
	})
	_, err := lost.admin(source).AlterTopicConfigs(lost.ctx, []kadm.AlterConfig{{Name: "min.compaction.lag.ms", Value: new("86400000")}, {Op: kadm.DeleteConfig, Name: "segment.ms"}}, "compacted")
	must.NoError(lost.t, err)
	lost.mirror("create", "--source", source)
	for range 3 {
		lost.write(source, "plain", 0, 50, "plain")
		lost.write(source, "plain", 1, 50, "plain")
		lost.write(source, "compacted", 0, 5, "new")
		lost.transact(source, "transactional", 10)
		lost.awaitStandby(source, topics...)
	}
	lost.commit(source, "billing", "plain", 70)
	eventually(t, time.Minute, "the standby has the group", func() error {
		offsets, err := lost.admin(lost.here).FetchOffsets(lost.ctx, "billing")
		if o, _ := offsets.Lookup("plain", 0); o.At != 70 {
			return fmt.Errorf("it is at %d: %v", o.At, err)
		}
		return nil
	})
	want, since := lost.read(lost.here, topics...), types.Millis(time.Now().UnixMilli())
	eventually(t, time.Minute, "the archive is up to date", func() error {
		var v archive.Verification
		code, out, said := lost.nodes[0].tidemark("archive", "verify", url, "-o", "json")
		if code != 0 || json.Unmarshal([]byte(out), &v) != nil || v.Reached <= since || v.Groups != 1 {
			return fmt.Errorf("%s%s", out, said)
		}
		return nil
	})
	lost.nodes[0].kill()
	old.KillAll()
	must.NoError(lost.t, os.RemoveAll(lost.nodes[0].Dir))

	target := cluster.Start(t, cluster.Options{}).Bootstrap()
	r := newRoundTrip(t, target, 1, "archive.url="+url)
	r.expect(0, "Rebuilt 3 topics and 1 group", "archive", "rebuild", "--restore-retention", "--yes")
	r.requireEqual(want, r.read(r.here, topics...))
	r.goBack(0, "Kafka is the primary", "--to", target)
	r.requireEqual(want, r.read(target, topics...))
	r.awaitCommitted(target, "billing", "plain", 70)
	member := client(t, target, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("plain"), kgo.DisableAutoCommit())
	resumed := int64(-1)
	for resumed < 0 {
		fetches := member.PollFetches(r.ctx)
		must.NoError(r.t, fetches.Err())
		if i := slices.IndexFunc(fetches.Records(), func(rec *kgo.Record) bool { return rec.Partition == 0 }); i >= 0 {
			resumed = fetches.Records()[i].Offset
		}
	}
	if member.Close(); resumed != 70 {
		t.Errorf("the group resumes at offset %d", resumed)
	}
	r.write(target, "plain", 0, 5, "new")
	r.awaitStandby(target, topics...)
}
