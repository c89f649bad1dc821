//go:build kafka

package kafka_test

import (
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/kafka/cluster"
	"tidemark/test/process"
)

// BenchmarkCatchUpAgainstRelease alternates this build and the last release on one backlog,
// and reports the ratios of their medians after two warm-up rounds.
func BenchmarkCatchUpAgainstRelease(b *testing.B) {
	const warmUps, rounds = 2, 9
	binaries := [2]string{os.Getenv("TIDEMARK_OLD_BIN"), binary(b)}
	if binaries[0] == "" {
		b.Skip("run make bench-release")
	}
	mib := benchMiB(b)
	kafka := cluster.Start(b, cluster.Options{})
	cl := client(b, kafka.Bootstrap(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	fillForCatchUp(b.Context(), b, cl, "fill", mib)
	want := ends(b.Context(), b, cl, "fill")
	var speed, memory, cpu [2][]float64
	for b.Loop() {
		for run := range 2 * (warmUps + rounds) {
			side := (run + run/2) % 2 // each goes first in turn
			n := newNode(b, "standby", "--source", kafka.Bootstrap())
			n.Bin = binaries[side]
			syscall.Sync()
			began := time.Now()
			n.start()
			n.waitCaughtUp(10*time.Minute, want)
			if run >= 2*warmUps {
				speed[side] = append(speed[side], float64(mib)/time.Since(began).Seconds())
				memory[side] = append(memory[side], process.ResidentMiB(b, n.PID()))
				cpu[side] = append(cpu[side], process.CPUSeconds(b, n.PID()))
			}
			n.kill()
			if err := os.RemoveAll(n.dir); err != nil {
				b.Fatal(err)
			}
		}
	}
	for name, runs := range map[string][2][]float64{"speed": speed, "memory": memory, "cpu": cpu} {
		slices.Sort(runs[0])
		slices.Sort(runs[1])
		b.Logf("%s: release %.2f, this build %.2f", name, runs[0], runs[1])
		b.ReportMetric(runs[1][len(runs[1])/2]/runs[0][len(runs[0])/2], name+"-ratio")
	}
}
