//go:build bench && kafka

package kafka_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/elections"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// BenchmarkElections raises the epochs of 3,000 empty partitions by the default step, on three brokers 80 ms away.
func BenchmarkElections(b *testing.B) {
	const topic, partitions = "many", 3000
	kafka := cluster.Start(b, cluster.Options{Brokers: 3, Combined: true, RoundTrip: regionRoundTrip})
	adm := kclient.Admin(b, kafka.Bootstrap())
	_, err := adm.CreateTopic(b.Context(), partitions, 3, nil, topic)
	must.NoError(b, err)
	// The brokers may apply the elections long after their metadata shows them.
	awaitLeaders := func() {
		await.NoErrorEvery(b, time.Second, 10*time.Minute, "every leader serves", func() error {
			ends, err := adm.ListEndOffsets(b.Context(), topic)
			return errors.Join(err, ends.Error())
		})
	}
	awaitLeaders()
	config, err := source.NewConfig(strings.Split(kafka.DistantBootstrap(), ","), nil)
	must.NoError(b, err)
	writer := source.Writer{Client: source.Open(config, source.Options{})}
	defer writer.Close()
	present, _, err := writer.Leaderships(b.Context(), []string{topic})
	must.NoError(b, err)
	goals := func(above types.LeaderEpoch) (all []elections.Goal) {
		for tp, at := range present {
			all = append(all, elections.Goal{TopicPartition: tp, TopicID: at.TopicID, Epoch: at.Epoch + above, Order: at.Replicas})
		}
		return all
	}
	measure := func(unit string, elect func() (elections.Outcome, error)) {
		began := time.Now()
		outcome, err := elect()
		if err != nil || len(outcome.Obstacles) > 0 {
			b.Fatalf("%v, with the obstacles %.200v", err, outcome.Obstacles)
		}
		awaitLeaders()
		b.ReportMetric(time.Since(began).Seconds(), unit)
	}
	var elector elections.Elector
	measure("s-before-fence", func() (elections.Outcome, error) {
		return elector.Approach(b.Context(), writer, goals(mirror.DefaultPromotionStep), time.Hour)
	})
	measure("s-after-move", func() (elections.Outcome, error) {
		return elector.Finish(b.Context(), writer, goals(mirror.DefaultPromotionStep+writeback.CutoverElections))
	})
}
