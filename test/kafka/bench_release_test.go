//go:build bench && kafka

package kafka_test

import (
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// BenchmarkCatchUpAgainstRelease reports this build's catch-up as ratios to the last release.
func BenchmarkCatchUpAgainstRelease(b *testing.B) {
	binaries := [2]string{os.Getenv("TIDEMARK_OLD_BIN"), binary(b)}
	if binaries[0] == "" {
		b.Skip("run make bench B=release")
	}
	compareCatchUp(b, func(n *node, side int) { n.Bin = binaries[side] })
}

// compareCatchUp alternates two standbys on one backlog, and reports the median of each round's
// ratio of side 1 to side 0 after two warm-up rounds. The machine's speed drifts more between
// rounds than within one.
func compareCatchUp(b *testing.B, configure func(n *node, side int)) {
	const warmUps, rounds = 2, 15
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
			configure(n, side)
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
			must.NoError(b, os.RemoveAll(n.dir))
		}
	}
	reportRatios(b, map[string][2][]float64{"speed": speed, "memory": memory, "cpu": cpu})
}

// reportRatios reports for each figure the median of the rounds' ratios of side 1 to side 0.
func reportRatios(b *testing.B, figures map[string][2][]float64) {
	for name, runs := range figures {
		var ratios []float64
		for i, peer := range runs[0] {
			ratios = append(ratios, runs[1][i]/peer)
		}
		slices.Sort(ratios)
		b.Logf("%s: peer %.2f, measured %.2f, ratios %.2f", name, runs[0], runs[1], ratios)
		b.ReportMetric(median(ratios), name+"-ratio")
	}
}

// BenchmarkProduceAgainstRelease reports a node's CPU time and the producer's latency under a steady load, as ratios
// to the last release, and then its CPU time for serving those records. The two nodes run one after the other, so that
// one's syncs do not delay the other, and for long enough to include the background syncs.
func BenchmarkProduceAgainstRelease(b *testing.B) {
	binaries := [2]string{os.Getenv("TIDEMARK_OLD_BIN"), binary(b)}
	if binaries[0] == "" {
		b.Skip("run make bench B=release")
	}
	length, rate := time.Duration(option(b, "SECONDS", 75))*time.Second, option(b, "RATE", 20_000)
	var cpu, consumeCPU, p99, p999 [2][]float64
	for b.Loop() {
		for run := range 2 * option(b, "RUNS", 3) {
			side := (run + run/2) % 2
			b.Setenv("TIDEMARK_BIN", binaries[side])
			s := startTidemark(b, 1)
			s.createTopic("load", loadPartitions, 1, nil)
			syscall.Sync()
			before := s.cpu()
			times := steady(b, s, "load", rate, 5*time.Millisecond, length)
			cpu[side] = append(cpu[side], s.cpu()-before)
			p99[side], p999[side] = append(p99[side], times.at(0.99)), append(p999[side], times.at(0.999))
			consumeCPU[side] = append(consumeCPU[side], cpuToConsume(b, s, "load", int(length.Seconds())*rate))
			s.nodes[0].kill()
			must.NoError(b, os.RemoveAll(s.folders[0]))
		}
	}
	reportRatios(b, map[string][2][]float64{"cpu": cpu, "consume-cpu": consumeCPU, "p99": p99, "p99.9": p999})
}

// cpuToConsume returns the CPU seconds that a system needs to serve a topic's records five times.
func cpuToConsume(b *testing.B, s *system, topic string, records int) float64 {
	before := s.cpu()
	for range 5 {
		consumer := client(b, s.bootstrap[0], kgo.ConsumeTopics(topic))
		for read := 0; read < records; {
			fetches := consumer.PollFetches(b.Context())
			must.NoError(b, fetches.Err())
			read += fetches.NumRecords()
		}
		consumer.Close()
	}
	return s.cpu() - before
}
