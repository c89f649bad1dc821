//go:build kafka

package kafka_test

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// Concurrent fetches share requests, and must return what each would have returned alone.
func TestConcurrentFetchesMatchSerialOnes(t *testing.T) {
	const partitions = 40
	kafka := cluster.Start(t, cluster.Options{})
	cl := client(t, kafka.Bootstrap(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	createTopic(t.Context(), t, cl, "t", partitions, 1)
	for p := range int32(partitions) {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: p, Value: bytes.Repeat([]byte{byte(p)}, int(p)*100)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	cfg, err := source.NewConfig([]string{kafka.Bootstrap()}, nil)
	must.NoError(t, err)
	budget := source.NewBudget(32 << 10) // less than one shared response
	c := source.Open(cfg, source.Options{Budget: budget})
	defer c.Close()
	md, err := c.Metadata(t.Context(), []string{"t"})
	must.NoError(t, err)
	fetch := func(ctx context.Context, i int) string {
		ask := source.FetchPartition{TopicPartition: types.TopicPartition{Topic: "t", Partition: int32(i % (partitions + 1))},
			TopicID: md.Topics[0].ID, LastEpoch: types.NoLeaderEpoch, MaxBytes: 2000} // half of the batches are larger
		switch i % 6 {
		case 0: // diverged
			ask.Offset, ask.LastEpoch, ask.NoRecords = 5, 0, true
		case 1: // out of range
			ask.Offset = 5
		case 2:
			ask.CurrentEpoch, ask.NoRecords = 7, true
		}
		p, response, err := c.FetchAt(ctx, md.Topics[0].Partitions[0].Leader, ask)
		if err != nil {
			if ctx == t.Context() {
				t.Error(err)
			}
			return ""
		}
		defer response.Release()
		return fmt.Sprint(p.TopicPartition, p.Code, p.Err, p.Diverging, p.HighWatermark, p.Records)
	}
	want := make([]string, 500)
	for i := range want {
		want[i] = fetch(t.Context(), i)
	}
	var work sync.WaitGroup
	for i := range want {
		work.Go(func() {
			if got := fetch(t.Context(), i); got != want[i] {
				t.Errorf("fetch %d: %.200s, alone: %.200s", i, got, want[i])
			}
		})
	}
	work.Wait()
	for i := range want { // callers that give up must not keep memory
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Duration(i%50)*100*time.Microsecond, cancel)
		work.Go(func() { fetch(ctx, i) })
	}
	work.Wait()
	await.NoError(t, time.Minute, "all responses are released", func() error {
		if held := budget.Held(); held != 0 {
			return fmt.Errorf("%d bytes are held", held)
		}
		return nil
	})
}
