package manual

import (
	"context"
	"fmt"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// The applications in a runbook. They all use partition 0.

func number(t *testing.T, text string) int {
	t.Helper()
	n, err := strconv.Atoi(text)
	must.NoError(t, err)
	return n
}

func (h *host) withClient(use func(context.Context, *kgo.Client) error) error {
	cl, err := kclient.Open(h.address("9092"), kclient.Partitioned())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(h.site.t.Context(), timeout)
	defer cancel()
	context.AfterFunc(ctx, cl.Close) // an idempotent producer ignores the context once it has sent
	return use(ctx, cl)
}

func (h *host) produce(topic string, count int) {
	var records []*kgo.Record
	for i := range count {
		records = append(records, &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "%s-%d", h.name, i)})
	}
	must.NoError(h.site.t, h.withClient(func(ctx context.Context, cl *kgo.Client) error {
		return cl.ProduceSync(ctx, records...).FirstErr()
	}))
}

// consume requires the partition to hold exactly count records.
func (h *host) consume(topic string, count int) {
	must.NoError(h.site.t, h.withClient(func(ctx context.Context, cl *kgo.Client) error {
		cl.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}})
		got, end := 0, int64(0)
		for got < count && ctx.Err() == nil {
			cl.PollFetches(ctx).EachPartition(func(p kgo.FetchTopicPartition) {
				got, end = got+len(p.Records), max(end, p.HighWatermark)
			})
		}
		if got != count || end != int64(count) {
			return fmt.Errorf("read %d records of %s, which ends at %d; want %d", got, topic, end, count)
		}
		return nil
	}))
}

func (h *host) commit(group, topic string, offset int) {
	var offsets kadm.Offsets
	offsets.AddOffset(topic, 0, int64(offset), -1)
	await.NoError(h.site.t, timeout, "the offset is committed", func() error {
		return h.withClient(func(ctx context.Context, cl *kgo.Client) error {
			return kadm.NewClient(cl).CommitAllOffsets(ctx, group, offsets)
		})
	})
}

// awaitInSync waits until that many brokers are registered and every partition has them all in its ISR.
func (h *host) awaitInSync(brokers int) {
	await.NoError(h.site.t, timeout, "all replicas are in sync", func() error {
		return h.withClient(func(ctx context.Context, cl *kgo.Client) error {
			m, err := kadm.NewClient(cl).Metadata(ctx)
			m.Topics.EachPartition(func(p kadm.PartitionDetail) {
				if len(m.Brokers) != brokers || len(p.ISR) != brokers || p.Leader < 0 {
					err = fmt.Errorf("%d brokers; %s-%d has leader %d and ISR %v", len(m.Brokers), p.Topic, p.Partition, p.Leader, p.ISR)
				}
			})
			return err
		})
	})
}
