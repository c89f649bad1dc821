//go:build bench && kafka

package kafka_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// BenchmarkRehearsal replaces 100 topics with and without the rehearsal, which is part of the
// phase staging. Every topic has settings of its own, so that each is rehearsed.
func BenchmarkRehearsal(b *testing.B) {
	kafka := cluster.Start(b, cluster.Options{JVM: []string{"-Xmx1g", "-XX:+UseSerialGC"}, Props: map[string]string{"broker.session.timeout.ms": "60000"}})
	r := &restoreCase{returnCase: returnCase{roundTrip: newRoundTrip(b, kafka.Bootstrap(), 1), name: "t"}}
	r.progress = r.api.SourceRestoreStatus
	var topics []string
	for i := range 100 {
		topics = append(topics, r.seed(r.kafka, fmt.Sprint(i), "segment.jitter.ms", fmt.Sprint(i)))
	}
	r.mirror("create", "--source", r.kafka)
	stagingSeconds := func(accept ...string) float64 {
		r.chooseMoment(topics...)
		q := status.SourceRestoreRequest{At: r.at, Replace: topics, Accept: accept}
		plan, err := r.api.PreviewSourceRestore(r.ctx, "standby", q)
		must.NoError(r.t, err)
		q.Plan = plan.Plan
		_, err = r.api.StartSourceRestore(r.ctx, "standby", q)
		must.NoError(r.t, err)
		began := time.Now()
		r.watch(nil, func(st status.ReturnStatus) bool { return st.Phase != meta.RestoreStaging })
		took := time.Since(began)
		r.watch(nil, isDone)
		return took.Seconds()
	}
	stagingSeconds("unrehearsed") // warms Kafka up
	with, without := stagingSeconds(), stagingSeconds("unrehearsed")
	b.ReportMetric(with-without, "added-s")
	b.ReportMetric(with/without, "x-unrehearsed")
}

// BenchmarkPadding restores a log with a high start, beside a producer that writes as many empty records.
func BenchmarkPadding(b *testing.B) {
	const offsets = 25_000_000
	kafka := cluster.Start(b, cluster.Options{JVM: []string{"-Xmx1g", "-XX:+UseSerialGC"}, Props: map[string]string{"broker.session.timeout.ms": "60000"}})
	r := &restoreCase{returnCase: returnCase{roundTrip: newRoundTrip(b, kafka.Bootstrap(), 1), name: "t"}}
	topic := r.seed(r.kafka, ".old")
	producer, began := client(b, r.kafka, partitioned(), kgo.MaxBufferedRecords(500_000)), time.Now()
	for range offsets {
		producer.Produce(r.ctx, &kgo.Record{Topic: topic}, nil)
	}
	must.NoError(r.t, producer.Flush(r.ctx))
	plain := time.Since(began).Seconds()
	deleted, err := r.admin(r.kafka).DeleteRecords(r.ctx, kadm.Offsets{topic: {0: {Topic: topic, At: offsets}}})
	must.NoError(r.t, err, deleted.Error())
	r.mirror("create", "--source", r.kafka)
	r.chooseMoment(topic)
	began = time.Now()
	r.restore(0, "", "--to-source", "--topic", topic, "--prefix", "copy.")
	took := time.Since(began).Seconds()
	r.requireEqual(contents{topic: r.read(r.kafka, topic)[topic+"-0 committed"]}, contents{topic: r.read(r.kafka, "copy."+topic)["copy."+topic+"-0 committed"]})
	b.ReportMetric(offsets/took, "offsets/s")
	b.ReportMetric(plain/took, "x-producer")
}
