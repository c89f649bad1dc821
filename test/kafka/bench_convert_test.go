//go:build bench && kafka

package kafka_test

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// diskUsedMiB returns the space in use on a directory's file system.
func diskUsedMiB(b *testing.B, dir string) float64 {
	var fs syscall.Statfs_t
	must.NoError(b, syscall.Statfs(dir, &fs))
	return float64(fs.Blocks-fs.Bfree) * float64(fs.Bsize) / (1 << 20)
}

// timeConvert returns the seconds until the command has ended.
func (c *conversion) timeConvert() float64 {
	began := time.Now()
	c.run()
	took := time.Since(began).Seconds()
	c.awaitExit()
	return took
}

// BenchmarkConvertSize converts one node with TIDEMARK_PERF_MIB of records, and again with ten times as much.
func BenchmarkConvertSize(b *testing.B) {
	const partitions, recordBytes = 24, 64 << 10
	c := newConversion(b, 1, false, "log.segment.bytes=134217728")
	cl := c.client(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(1024))
	createTopic(c.ctx, b, cl, "data", partitions, 1)
	value, written := make([]byte, recordBytes), 0
	var seconds []float64
	for _, mib := range []int{option(b, "MIB", 2048), 10 * option(b, "MIB", 2048)} {
		for ; written < mib<<20/recordBytes; written++ {
			cl.Produce(c.ctx, &kgo.Record{Topic: "data", Partition: int32(written % partitions), Value: value},
				func(_ *kgo.Record, err error) {
					if err != nil {
						b.Error(err)
					}
				})
		}
		must.NoError(b, cl.Flush(c.ctx))
		syscall.Sync()
		var runs, added []float64
		for range 9 {
			before := diskUsedMiB(b, c.nodes[0].Dir)
			runs = append(runs, c.timeConvert())
			added = append(added, diskUsedMiB(b, c.nodes[0].Dir)-before)
			c.startWaiting()
			c.nodes[0].Run("kafka", "convert", "--undo")
		}
		b.Logf("%d MiB: %.2f s", mib, runs)
		seconds = append(seconds, median(runs))
		b.ReportMetric(median(runs), fmt.Sprintf("s/%dMiB", mib))
		b.ReportMetric(median(added), fmt.Sprintf("added-MiB/%dMiB", mib))
	}
	b.ReportMetric(seconds[1]/seconds[0], "ratio")
}

// watchPeakMiB returns a function that gives a process's peak resident memory from now until its exit.
func watchPeakMiB(b *testing.B, pid int) func() float64 {
	must.NoError(b, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)) // resets the peak
	var peak float64
	var work sync.WaitGroup
	work.Go(func() {
		for range time.Tick(20 * time.Millisecond) {
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			_, rest, alive := strings.Cut(string(status), "VmHWM:")
			if !alive {
				return
			}
			kib, _ := strconv.ParseFloat(strings.Fields(rest)[0], 64)
			peak = kib / 1024
		}
	})
	return func() float64 {
		work.Wait()
		return peak
	}
}

// BenchmarkConvertPartitions converts one node with TIDEMARK_PERF_PARTITIONS partitions, each of which has a record.
func BenchmarkConvertPartitions(b *testing.B) {
	c := newConversion(b, 1, false)
	s := &system{tb: b, name: "Tidemark", bootstrap: []string{c.bootstrap()}, nodes: make([]systemNode, 1)}
	s.connect()
	s.many(option(b, "PARTITIONS", 50_000))
	s.adm.Close()
	pid := c.nodes[0].PID()
	serving, peak := process.ResidentMiB(b, pid), watchPeakMiB(b, pid)
	b.ReportMetric(c.timeConvert(), "s")
	b.ReportMetric(serving, "serving-MiB")
	b.ReportMetric(peak(), "peak-MiB")
}

// BenchmarkConvertPause compares the longest wait of a producer on three nodes with that in a kill and
// restart of the same Kafka.
func BenchmarkConvertPause(b *testing.B) {
	const partitions = 24
	c := newConversion(b, 3, false, "min.insync.replicas=2")
	cl := c.client(kgo.ProducerLinger(0))
	createTopic(c.ctx, b, cl, "data", partitions, 3)
	var rounds, longest atomic.Int64
	var stopping atomic.Bool
	var work sync.WaitGroup
	work.Go(func() {
		for !stopping.Load() {
			began := time.Now()
			var records []*kgo.Record
			for n := range int32(partitions) {
				records = append(records, &kgo.Record{Topic: "data", Partition: n, Value: []byte("v")})
			}
			if err := cl.ProduceSync(c.ctx, records...).FirstErr(); err != nil {
				b.Error(err)
				return
			}
			longest.Store(max(longest.Load(), int64(time.Since(began))))
			rounds.Add(1)
		}
	})
	takePause := func() float64 {
		from := rounds.Load()
		await.Within(b, process.Timeout, "the producer writes", func() bool { return rounds.Load() > from+100 })
		return time.Duration(longest.Swap(0)).Seconds()
	}
	takePause()
	began := time.Now()
	nodes := c.run()
	b.ReportMetric(time.Since(began).Seconds(), "command-s")
	kafka := c.startKafka(nodes)
	converting := takePause()
	kafka.KillAll() // an orderly stop of all nodes would wait for the quorum that it is losing
	kafka.RestartAll()
	restarting := takePause()
	stopping.Store(true)
	work.Wait()
	b.ReportMetric(converting, "convert-pause-s")
	b.ReportMetric(restarting, "restart-pause-s")
}
