//go:build kafka

package life

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// The busy topics, and the group that reads the first.
const orders, payments, billing = "orders", "payments", "billing"

// startTraffic keeps Kafka busy with an idempotent producer, a transactional one that aborts every fourth transaction,
// and a group. Each application ends after a complete step.
func (l *life) startTraffic() (stop func()) {
	connect := func(opts ...kgo.Opt) *kgo.Client { return kclient.New(l.t, l.kafka, l.security.client(opts...)...) }
	plain, transactional := connect(), connect(kgo.TransactionalID("payer"))
	reader := connect(kgo.ConsumerGroup(billing), kgo.ConsumeTopics(orders), kgo.DisableAutoCommit())
	ctx := l.t.Context()
	steps := []func(int) error{
		func(i int) error { return plain.ProduceSync(ctx, batchOf(orders, i)...).FirstErr() },
		func(i int) error {
			return errors.Join(transactional.BeginTransaction(), transactional.ProduceSync(ctx, batchOf(payments, i)...).FirstErr(),
				transactional.EndTransaction(ctx, i%4 != 0))
		},
		func(int) error {
			poll, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			reader.PollFetches(poll)
			return reader.CommitUncommittedOffsets(ctx)
		},
	}
	running, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	for _, step := range steps {
		work.Go(func() {
			pace := time.NewTicker(100 * time.Millisecond)
			defer pace.Stop()
			for i := 0; running.Err() == nil; i++ {
				if err := step(i); err != nil && ctx.Err() == nil {
					l.t.Errorf("an application at Kafka has failed: %v", err)
					return
				}
				<-pace.C
			}
		})
	}
	l.t.Cleanup(work.Wait)
	return func() {
		cancel()
		work.Wait()
	}
}

func batchOf(topic string, number int) (records []*kgo.Record) {
	for i := range 20 {
		key := fmt.Appendf(nil, "%d-%d", number, i)
		records = append(records, &kgo.Record{Topic: topic, Key: key, Value: fmt.Appendf(nil, "%0200s", key)})
	}
	return records
}

// contents returns the keys of the topics' committed records, by their positions.
func (l *life) contents(bootstrap string, scope kclient.Scope, topics ...string) map[string]string {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
	defer cancel()
	records, err := kclient.Read(ctx, bootstrap, scope, topics, l.security.client()...)
	must.NoError(l.t, err)
	keys := map[string]string{}
	for _, r := range records {
		keys[fmt.Sprint(r.Topic, "/", r.Partition, "/", r.Offset)] = string(r.Key)
	}
	return keys
}

func (l *life) committed(bootstrap string) (sum int64) {
	offsets, err := kclient.Admin(l.t, bootstrap, l.security.client()...).FetchOffsets(l.t.Context(), billing)
	must.NoError(l.t, err, offsets.Error())
	offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
	return sum
}

func (l *life) produce(bootstrap, topic string) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
	defer cancel()
	must.NoError(l.t, kclient.Produce(ctx, bootstrap, batchOf(topic, 0), l.security.client()...))
}
