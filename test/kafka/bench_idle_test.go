//go:build bench && kafka

package kafka_test

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/process"
)

// BenchmarkIdleMirror mirrors quiet topics of 50 partitions from a Tidemark node, with the last
// release and then with this build. TIDEMARK_BENCH_PARTITIONS is their total (default 5,000).
func BenchmarkIdleMirror(b *testing.B) {
	const perTopic, settle, window = 50, 10 * time.Second, 20 * time.Second
	partitions, err := strconv.Atoi(cmp.Or(os.Getenv("TIDEMARK_BENCH_PARTITIONS"), "5000"))
	binaries := [2]string{os.Getenv("TIDEMARK_OLD_BIN"), binary(b)}
	if err != nil || binaries[0] == "" {
		b.Fatalf("run make bench-idle, with a number as TIDEMARK_BENCH_PARTITIONS: %v", err)
	}
	source := startNode(b, "serve")
	source.waitReady()
	cl := plainProducer(b, source)
	for t := range partitions / perTopic {
		createTopic(b.Context(), b, cl, fmt.Sprint("quiet-", t), perTopic, 1)
	}
	produceEach(b, cl, partitions, func(i int) *kgo.Record {
		return &kgo.Record{Topic: fmt.Sprint("quiet-", i/perTopic), Partition: int32(i % perTopic), Value: []byte("v")}
	})
	cl.Close()
	for b.Loop() {
		var standbyCPU, sourceCPU [2]float64
		for side, bin := range binaries {
			n := newNode(b, "standby", "--source", source.kafka)
			n.Bin = bin
			n.start()
			n.waitMirroring(30*time.Minute, partitions/perTopic*perTopic)
			time.Sleep(settle)
			standbyCPU[side], sourceCPU[side] = -process.CPUSeconds(b, n.PID()), -process.CPUSeconds(b, source.PID())
			time.Sleep(window)
			standbyCPU[side] += process.CPUSeconds(b, n.PID())
			sourceCPU[side] += process.CPUSeconds(b, source.PID())
			n.kill()
		}
		b.ReportMetric(100*standbyCPU[1]/window.Seconds(), "standby-%core")
		b.ReportMetric(standbyCPU[1]/standbyCPU[0], "standby-cpu-ratio")
		b.ReportMetric(sourceCPU[1]/sourceCPU[0], "source-cpu-ratio")
	}
}
