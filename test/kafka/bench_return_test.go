//go:build bench && kafka

package kafka_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/streams"
)

const returnPartitions = 6

// BenchmarkReturn is `make bench B=return`.
func BenchmarkReturn(b *testing.B) {
	kafka := cluster.Start(b, cluster.Options{JVM: []string{"-Xmx1g", "-XX:+UseSerialGC"}, Props: map[string]string{"broker.session.timeout.ms": "60000", "log.retention.check.interval.ms": "300000"}})
	failedOver := func(b *testing.B, topic string, partitions int32) *roundTrip {
		r := newRoundTrip(b, kafka.Bootstrap(), 1)
		createTopic(r.ctx, b, client(b, r.kafka), topic, partitions, 1)
		r.mirror("create", "--source", r.kafka, "--topics", topic)
		r.awaitStandby(r.kafka, topic)
		r.mirror("failover", "--yes")
		return r
	}
	warm := &roundTrip{t: b, ctx: b.Context()}
	createTopic(warm.ctx, b, client(b, kafka.Bootstrap()), "plain", returnPartitions, 1)
	warm.load(kafka.Bootstrap(), "plain", returnPartitions, 256<<10, 1_000_000)
	for _, c := range []struct{ mib, batch int }{{256, 1_000_000}, {1024, 1_000_000}, {128, 16 << 10}} {
		topic := fmt.Sprintf("%dMiB-batch%d", c.mib, c.batch)
		b.Run(topic, func(b *testing.B) {
			r := failedOver(b, topic, returnPartitions)
			r.load(r.here, topic, returnPartitions, c.mib<<10, c.batch)
			plain := r.load(r.kafka, "plain", returnPartitions, c.mib<<10, c.batch)
			copied, verified, resident := r.timeReturn(status.ReturnRequest{})
			b.ReportMetric(float64(c.mib)/copied, "MiB/s")
			b.ReportMetric(plain/copied, "x-producer")
			b.ReportMetric(plain/(copied+verified), "x-producer-verified")
			b.ReportMetric(resident, "peak-MiB")
		})
	}
	for _, topic := range []string{"direct", "coordinated"} {
		b.Run(topic, func(b *testing.B) {
			const transactions = 500
			r := failedOver(b, topic, 2)
			r.transact(r.here, topic, transactions)
			copied, _, _ := r.timeReturn(status.ReturnRequest{KeepBrokerSettings: topic == "coordinated"})
			b.ReportMetric(transactions/copied, "transactions/s")
		})
	}
	b.Run("pause", func(b *testing.B) {
		r := failedOver(b, "wide", 1000)
		r.load(r.here, "wide", 1000, 10_000, 16<<10)
		r.commit(r.here, "wide", "wide", 1)
		streams.FeedWords(b, r.here, "wide", 2000)
		r.start(status.ReturnRequest{})
		b.ReportMetric(float64(r.watch(nil, isDone).PauseMs), "pause-ms")
		for line := range strings.Lines(r.nodes[0].LogEnd(16 << 20)) {
			if strings.Contains(line, "cutover step") || strings.Contains(line, "kind=RETURN") {
				b.Log(strings.TrimSpace(line))
			}
		}
	})
}

// load produces 1 KiB records with an idempotent producer and acks=all, and returns the seconds it took.
func (r *roundTrip) load(bootstrap, topic string, partitions, records, batchBytes int) float64 {
	cl := client(r.t, bootstrap, partitioned(), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(int32(batchBytes)), kgo.MaxBufferedRecords(30_000))
	defer cl.Close()
	value, first := make([]byte, 1024), kgo.AbortingFirstErrPromise(cl)
	rand.Read(value)
	must.NoError(r.t, cl.ProduceSync(r.ctx, &kgo.Record{Topic: topic}).FirstErr())
	began := time.Now()
	for i := range records {
		cl.Produce(r.ctx, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: value}, first.Promise())
	}
	must.NoError(r.t, first.Err())
	return time.Since(began).Seconds()
}

// timeReturn returns the seconds spent copying and verifying, and the node's peak memory meanwhile.
func (r *roundTrip) timeReturn(request status.ReturnRequest) (copied, verified, resident float64) {
	r.start(request)
	seconds, last := map[meta.ReturnPhase]float64{}, time.Now()
	r.watch(nil, func(st status.ReturnStatus) bool {
		seconds[st.Phase] += time.Since(last).Seconds()
		if last = time.Now(); st.PauseMs == 0 {
			resident = max(resident, process.ResidentMiB(r.t, r.nodes[0].PID()))
		}
		return isDone(st)
	})
	return seconds[meta.ReturnCopying], seconds[meta.ReturnVerifying], resident
}
