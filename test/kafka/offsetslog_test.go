//go:build kafka && versions

package kafka_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/copier"
	"tidemark/test/fixture/streams"
)

// The standby joins two brokers whose offsets topic is already compacted, as in production.
func TestVersionsExactlyOnceFromCompactedOffsets(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		const offsetsTopic = "__consumer_offsets"
		ctx := testContext(t, 4*time.Minute)
		kafka := cluster.Start(t, cluster.Options{Version: v, Brokers: 2, Props: map[string]string{
			"offsets.topic.num.partitions": "1", "log.roll.ms": "3000", "log.cleaner.min.cleanable.ratio": "0.01",
			"log.cleaner.min.compaction.lag.ms": "5000", "broker.session.timeout.ms": "60000",
		}})
		cl := client(t, kafka.Bootstrap())
		createTopic(ctx, t, cl, "words", 3, 2)
		createTopic(ctx, t, cl, "copies", 3, 2)
		copies := copier.Copier{Group: "copier", Input: "words", Output: "copies", PerTransaction: 100, ValueBytes: 500}
		stopCopier := copies.Start(t, strings.Split(kafka.Bootstrap(), ","))
		stopFeed := streams.FeedWords(t, kafka.Bootstrap(), "words", wordsPerSecond,
			kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		eventually(t, time.Minute, "the offsets topic is compacted", func() error {
			if _, err := kadm.NewClient(cl).FetchOffsets(ctx, copies.Group); err != nil {
				return err
			}
			reader := client(t, kafka.Bootstrap(), kgo.ConsumeTopics(offsetsTopic), kgo.KeepControlRecords())
			defer reader.Close()
			for i, r := range reader.PollFetches(ctx).Records() {
				if r.Offset > int64(i) {
					return nil
				}
			}
			return errors.New("no record is missing")
		})
		standby := startStandby(t, kafka.Bootstrap())
		standby.awaitDescribed("commit in transactions: copier")
		covered := committedTotal(ctx, t, kafka.Bootstrap(), copies.Group)
		awaitMirrored(t, standby, totalEnd(ctx, t, kafka.Bootstrap(), "copies")+10*wordsPerSecond, "copies")
		atSource := committedTotal(ctx, t, kafka.Bootstrap(), copies.Group)
		kafka.KillAll()
		stopCopier()
		stopFeed()
		if code, _, said := standby.tidemark("mirror", "failover", "standby", "--yes"); code != 0 {
			t.Fatalf("failover: exit %d\n%s", code, said)
		}
		resumed := committedTotal(ctx, t, standby.kafka, copies.Group)
		if t.Logf("the copier resumes at %d (source: %d)", resumed, atSource); resumed < covered {
			t.Errorf("want at least %d", covered)
		}
		copies.Start(t, []string{standby.kafka})
		requireCopiedOnce(ctx, t, standby.kafka, copies)
	})
}
