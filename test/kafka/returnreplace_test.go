//go:build kafka

package kafka_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestReturnReplacesATopicInUse rebuilds a topic at a distant Kafka that creates topics automatically, with too many
// partitions, while a consumer without a group runs there. The return also carries a changed broker default.
func TestReturnReplacesATopicInUse(t *testing.T) {
	kafka := startDistantKafka(t, cluster.Options{RoundTrip: 150 * time.Millisecond,
		Props: map[string]string{"auto.create.topics.enable": "true", "num.partitions": "3"}})
	r := newDistantReturn(t, kafka, 1, "admin")
	r.write(r.kafka, r.topic, 0, 1, "tail")
	r.write(r.here, r.topic, 0, 5, "new")
	altered, err := r.admin(r.here).AlterBrokerConfigs(r.ctx, []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("31536000000")}})
	must.NoError(t, err)
	must.NoError(t, altered[0].Err)

	consumer := client(t, r.kafka, kgo.ConsumeTopics(r.topic), kgo.AllowAutoTopicCreation(),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.MetadataMaxAge(100*time.Millisecond))
	ctx, stop := context.WithCancel(r.ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	work.Go(func() {
		for ctx.Err() == nil {
			consumer.PollFetches(ctx)
		}
	})

	r.request.Rebuild, r.request.Carry = []string{r.topic}, []string{meta.CarryChanges}
	want := r.read(r.here, r.topic)
	r.start(r.request)
	r.watch(nil, func(st status.ReturnStatus) bool { return st.Phase == meta.ReturnDone })
	r.requireEqual(want, r.read(r.kafka, r.topic))
	r.requireSettings(r.topic)
	configs, err := r.admin(r.kafka).DescribeTopicConfigs(r.ctx, r.topic)
	must.NoError(t, err)
	retention := configs[0].Configs[slices.IndexFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == "retention.ms" })]
	got := fmt.Sprint(retention.MaybeValue(), " ", retention.Source)
	if got != "31536000000 "+kmsg.ConfigSourceDynamicDefaultBrokerConfig.String() {
		t.Errorf("retention.ms is %s", got)
	}
}
