//go:build bench && kafka

package kafka_test

import (
	"fmt"
	"testing"
	"time"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/meta"
	"tidemark/test/kafka/cluster"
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
		r.must(err)
		q.Plan = plan.Plan
		_, err = r.api.StartSourceRestore(r.ctx, "standby", q)
		r.must(err)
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
