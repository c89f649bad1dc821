//go:build bench && kafka

package kafka_test

import (
	"fmt"
	"testing"
	"time"

	"tidemark/test/fixture/cluster"
)

// BenchmarkReturnTopics previews and rebuilds small topics with tails, 80 ms from Kafka.
func BenchmarkReturnTopics(b *testing.B) {
	for _, topics := range []int{20, 200} {
		b.Run(fmt.Sprint(topics), func(b *testing.B) {
			r := mirrorManyTopics(b, cluster.Options{RoundTrip: regionRoundTrip}, topics, 1)
			r.stayWithTails()
			r.timeRecommended(b)
			r.requireRecords("mirrored", "new", "tail")
		})
	}
}

// BenchmarkReturnGroups previews and returns 1,000 topics and as many groups after a switchover, 80 ms from Kafka.
func BenchmarkReturnGroups(b *testing.B) {
	r := mirrorManyTopics(b, cluster.Options{RoundTrip: regionRoundTrip}, 1000, 1000)
	began := time.Now()
	r.mirror("switchover", "--yes")
	b.ReportMetric(time.Since(began).Seconds(), "s-switchover")
	r.stay()
	r.timeRecommended(b)
	r.requireRecords("mirrored", "new")
}

func (r *manyTopics) timeRecommended(b *testing.B) {
	began := time.Now()
	plan := r.recommended()
	b.ReportMetric(time.Since(began).Seconds(), "s-preview")
	st := r.carryOut(plan)
	b.ReportMetric(time.Since(began).Seconds(), "s-in-all")
	b.ReportMetric(float64(plan.Difference.Cost.Ms)/1000, "s-estimated")
	b.ReportMetric(float64(st.PauseMs)/1000, "s-paused")
}
