package readiness

import (
	"fmt"
	"os"
	"testing"
	"time"

	"tidemark/internal/broker/mirror/mirrorconfig"
	"tidemark/internal/broker/mirror/readiness"
	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/test/e2e/harness"
	"tidemark/test/process"
)

// BenchmarkBackgroundEvaluation reports an upper bound. It measures a check, which does all that a background
// round does and repeats the syncs too, and it counts the processor time of both the standby and its source.
func BenchmarkBackgroundEvaluation(b *testing.B) {
	const topics, partitions = 500, 100
	source := harness.StartBroker(b)
	for i := range topics {
		source.CreateTopic(b, fmt.Sprint("t", i), partitions, nil)
	}
	m := harness.StartBroker(b, harness.WithSetting("authorizer", "acl"), harness.WithSetting("super.users", "User:ANONYMOUS")).Mirrors()
	authtest.Check(b, m.Create(b.Context(), mirrorconfig.Spec{Name: "m", Bootstrap: []string{source.Addr}}))
	authtest.Check(b, m.Start(b.Context(), "m"))
	await.NoErrorEvery(b, 10*time.Second, 20*time.Minute, "the first copy", func() error {
		st, err := m.StatusEverywhere(b.Context(), "m")
		if why, blocked := st.Verdict.Blocker(); blocked || len(st.Partitions) < topics*partitions {
			return fmt.Errorf("%d partitions: %s, %v", len(st.Partitions), why.Detail, err)
		}
		return err
	})
	before := process.CPUSeconds(b, os.Getpid())
	for b.Loop() {
		_, err := m.Check(b.Context(), "m")
		authtest.Check(b, err)
	}
	round := (process.CPUSeconds(b, os.Getpid()) - before) / float64(b.N)
	b.ReportMetric(round, "CPU-s/round")
	b.ReportMetric(100*round/readiness.Interval(topics*partitions).Seconds(), "%-of-a-core")
}
