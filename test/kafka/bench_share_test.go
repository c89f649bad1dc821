//go:build bench && kafka

package kafka_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

const shareConsumers = 4

// BenchmarkShareGroups is `make bench B=share`. In each round, a new share group of four consumers accepts a
// million records from six partitions, 500 at a time. It reports Tidemark's CPU time and throughput
// divided by a warmed-up Kafka's.
func BenchmarkShareGroups(b *testing.B) {
	kafka, n := cluster.Start(b, cluster.Options{JVM: productionJVM, Props: kafkaShareProps}), startShareNode(b)
	sides := []cpuBroker{{pid: kafka.Node(1).Pid(), plain: kafka.Bootstrap()}, {pid: n.PID(), plain: n.kafka}}
	for _, s := range sides {
		producer := client(b, s.plain, kgo.ProducerBatchMaxBytes(16<<10), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		createTopic(b.Context(), b, producer, "jobs", cpuPartitions, 1)
		for i := range cpuRecords {
			producer.Produce(b.Context(), &kgo.Record{Topic: "jobs", Value: fmt.Appendf(nil, "%0100d", i)}, nil)
		}
		must.NoError(b, producer.Flush(b.Context()))
	}
	groups, rates := 0, map[int][]float64{}
	compareCPU(b, sides, func(s cpuBroker) {
		groups++
		rates[s.pid] = append(rates[s.pid], consumeShared(b, s.plain, fmt.Sprint("workers-", groups)))
	})
	if b.Failed() {
		return
	}
	median := func(s cpuBroker) float64 { return slices.Sorted(slices.Values(rates[s.pid][cpuWarmUps:]))[cpuRounds/2] }
	b.Logf("records per second: Kafka %.0f, Tidemark %.0f", rates[sides[0].pid], rates[sides[1].pid])
	b.ReportMetric(median(sides[1])/median(sides[0]), "throughput-ratio")
}

// consumeShared returns the records per second. The time starts at the first record, because Kafka
// assigns a new group's partitions only after it has stored their state.
func consumeShared(b *testing.B, addr, group string) float64 {
	ctx, done := context.WithTimeout(b.Context(), 3*time.Minute)
	defer done()
	readFromEarliest(ctx, b, client(b, addr), group)
	var received atomic.Int64
	var began, ended time.Time
	var consumers sync.WaitGroup
	for range shareConsumers {
		cl := client(b, addr, kgo.ShareGroup(group), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(500), kgo.FetchMaxWait(cpuFetchWait))
		consumers.Go(func() {
			defer cl.Close()
			for ctx.Err() == nil {
				n := int64(cl.PollFetches(ctx).NumRecords())
				total := received.Add(n)
				if n > 0 && total == n {
					began = time.Now()
				}
				if n > 0 && total == cpuRecords {
					ended = time.Now()
					done()
				}
			}
		})
	}
	consumers.Wait()
	if received.Load() != cpuRecords {
		b.Errorf("%s received %d of %d records", addr, received.Load(), cpuRecords)
	}
	return cpuRecords / ended.Sub(began).Seconds()
}
