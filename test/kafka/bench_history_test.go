//go:build bench && kafka

package kafka_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/must"
)

func historyOfStandby(b *testing.B, n *node) (h status.History) {
	must.NoError(b, json.Unmarshal([]byte(n.Run("mirror", "history", "standby", "-o", "json")), &h))
	return h
}

func produceEach(b *testing.B, cl *kgo.Client, n int, record func(i int) *kgo.Record) {
	for i := range n {
		cl.Produce(b.Context(), record(i), func(_ *kgo.Record, err error) {
			if err != nil {
				b.Error(err)
			}
		})
	}
	must.NoError(b, cl.Flush(b.Context()))
}

func plainProducer(b *testing.B, n *node) *kgo.Client {
	return client(b, n.kafka, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
}

// BenchmarkHistoryDisk reports the history's size per byte written during its window, which is
// 30 seconds here. Each topic gets 1 MiB a second, in segments of 1 MiB.
func BenchmarkHistoryDisk(b *testing.B) {
	const window, perSecond = 30, 1024
	topics := map[string]struct {
		keys    int
		configs []string
	}{
		"retained":        {1 << 30, []string{"retention.ms", "5000"}},
		"compacted-100":   {100, []string{"cleanup.policy", "compact"}},
		"compacted-5000":  {5000, []string{"cleanup.policy", "compact"}},
		"compacted-eager": {5000, []string{"cleanup.policy", "compact", "min.cleanable.dirty.ratio", "0.01"}},
	}
	quick := []string{"log.retention.check.interval.ms=500", "log.cleaner.backoff.ms=500"}
	source := newNode(b, "serve")
	source.Set(quick...).StartReady()
	cl, value := plainProducer(b, source), make([]byte, 1000)
	for name, t := range topics {
		createTopic(b.Context(), b, cl, name, 1, 1, append(t.configs, "segment.bytes", "1048576")...)
	}
	standby := newNode(b, "standby", "--source", source.kafka)
	standby.Set(append(quick, fmt.Sprint("mirror.history.ms=", window*1000), "mirror.history.interval.ms=100")...).StartReady()
	for b.Loop() {
		pace := time.NewTicker(time.Second)
		for second := range 3 * window {
			for name, t := range topics {
				produceEach(b, cl, perSecond, func(i int) *kgo.Record {
					return &kgo.Record{Topic: name, Key: fmt.Append(nil, (second*perSecond+i)%t.keys), Value: value}
				})
			}
			<-pace.C
		}
	}
	for _, t := range historyOfStandby(b, standby).Topics {
		b.ReportMetric(float64(t.Bytes)/(window*perSecond*1024), t.Topic+"-ratio")
	}
}
