package readiness

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/report/readiness"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// BenchmarkBackgroundEvaluation measures the parts of a background round that grow with the partitions: the history's
// probe and the evaluation. The processor time includes the idle work of the standby and its source meanwhile.
func BenchmarkBackgroundEvaluation(b *testing.B) {
	const topics, partitions = 500, 100
	source := harness.StartBroker(b)
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(source.Addr))
	must.NoError(b, err)
	defer admin.Close()
	for i := range topics {
		_, err := admin.CreateTopic(b.Context(), partitions, 1, nil, fmt.Sprint("t", i))
		must.NoError(b, err)
	}
	m := harness.StartBroker(b).Mirrors()
	must.NoError(b, m.Create(b.Context(), mirrorconfig.Spec{Name: "m", Bootstrap: []string{source.Addr}}))
	must.NoError(b, m.Start(b.Context(), "m"))
	await.NoErrorEvery(b, 10*time.Second, 20*time.Minute, "the first copy", func() error {
		st, err := m.StatusEverywhere(b.Context(), "m")
		if why, blocked := st.Verdict.Blocker(); blocked || len(st.Partitions) < topics*partitions {
			return fmt.Errorf("%d partitions: %s, %v", len(st.Partitions), why.Detail, err)
		}
		return err
	})
	before := process.CPUSeconds(b, os.Getpid())
	for b.Loop() {
		m.Restores().Notes(b.Context(), "m")
		_, err := m.StatusEverywhere(b.Context(), "m")
		must.NoError(b, err)
	}
	round := (process.CPUSeconds(b, os.Getpid()) - before) / float64(b.N)
	b.ReportMetric(round, "CPU-s/round")
	b.ReportMetric(100*round/readiness.Interval(topics*partitions).Seconds(), "%-of-a-core")
}
