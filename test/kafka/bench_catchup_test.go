//go:build bench && kafka

package kafka_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// copyRuns are the successive measurements of one way to copy a backlog.
type copyRuns struct{ speed, cpu, memory []float64 }

func (r *copyRuns) add(mib float64, began time.Time, cpuSeconds, residentMiB float64) {
	r.speed, r.cpu, r.memory = append(r.speed, mib/time.Since(began).Seconds()), append(r.cpu, cpuSeconds*1024/mib), append(r.memory, residentMiB)
}

// report logs all runs, and returns the median speed of the last three.
func (r *copyRuns) report(b *testing.B, name string) float64 {
	b.Logf("%s: MiB/s %.0f, CPU seconds per GiB %.1f, resident MiB %.0f", name, r.speed, r.cpu, r.memory)
	return slices.Sorted(slices.Values(r.speed[len(r.speed)-3:]))[1]
}

// BenchmarkMirrorCatchUp copies one backlog with a bare loop, Tidemark and MirrorMaker 2.
func BenchmarkMirrorCatchUp(b *testing.B) {
	mib, self := benchMiB(b), os.Getpid()
	kafka := cluster.Start(b, cluster.Options{JVM: productionJVM})
	cl := client(b, kafka.Bootstrap(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	fillForCatchUp(b.Context(), b, cl, "fill", mib)
	discard := func(dir string) {
		must.NoError(b, os.RemoveAll(dir))
		syscall.Sync()
	}
	var bare, ours copyRuns
	for range 4 {
		dir, began, before := b.TempDir(), time.Now(), process.CPUSeconds(b, self)
		bareCopy(b.Context(), b, cl, "fill", dir)
		bare.add(float64(mib), began, process.CPUSeconds(b, self)-before, process.ResidentMiB(b, self))
		discard(dir)

		began = time.Now()
		n := startStandby(b, kafka.Bootstrap())
		n.waitCaughtUp(10*time.Minute, ends(b.Context(), b, cl, "fill"))
		ours.add(float64(mib), began, process.CPUSeconds(b, n.PID()), process.ResidentMiB(b, n.PID()))
		n.kill()
		discard(n.dir)
	}
	speed := ours.report(b, "Tidemark")
	b.ReportMetric(speed/bare.report(b, "bare loop"), "mirror/bare")
	b.ReportMetric(speed/mirrorMakerCatchUp(b, kafka, mib).report(b, "MirrorMaker 2 with its target"), "mirror/mm2")
}

// mirrorMakerCatchUp measures each tenth of the backlog, so that the first ones warm the JVMs up.
func mirrorMakerCatchUp(b *testing.B, src *cluster.Cluster, mib int64) *copyRuns {
	libs := os.Getenv("TIDEMARK_MIRRORMAKER_LIBS")
	if libs == "" {
		b.Fatal("TIDEMARK_MIRRORMAKER_LIBS is not set: run `make bench B=mirror`")
	}
	dst := cluster.Start(b, cluster.Options{JVM: productionJVM})
	props := fmt.Sprintf("clusters=src,dst\nsrc.bootstrap.servers=%s\ndst.bootstrap.servers=%s\nsrc->dst.enabled=true\nsrc->dst.topics=fill\ndst->src.enabled=false\n"+
		"replication.factor=1\nconfig.storage.replication.factor=1\noffset.storage.replication.factor=1\nstatus.storage.replication.factor=1\n"+
		"checkpoints.topic.replication.factor=1\nheartbeats.topic.replication.factor=1\noffset-syncs.topic.replication.factor=1\nrefresh.topics.interval.seconds=5\ntasks.max=2\n"+
		"src.consumer.fetch.max.bytes=16777216\nsrc.consumer.max.partition.fetch.bytes=4194304\nsrc.consumer.max.poll.records=10000\nsrc.consumer.auto.offset.reset=earliest\ndst.producer.batch.size=524288\nsrc.consumer.receive.buffer.bytes=-1\ndst.producer.linger.ms=5\n", src.Bootstrap(), dst.Bootstrap())
	file := filepath.Join(b.TempDir(), "mm2.properties")
	must.NoError(b, os.WriteFile(file, []byte(props), 0o600))
	mm := &process.Process{Bin: "java", LogFile: file + ".log", Args: []string{
		"-Xmx1g", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", filepath.Join(libs, "*"), "org.apache.kafka.connect.mirror.MirrorMaker", file}}
	must.NoError(b, mm.Start())
	defer mm.End(syscall.SIGKILL)
	both := func(of func(testing.TB, int) float64) float64 { return of(b, mm.PID()) + of(b, dst.Node(1).Pid()) }
	target, poll := kadm.NewClient(client(b, dst.Bootstrap())), time.Tick(100*time.Millisecond)
	runs, copied := &copyRuns{}, int64(0)
	for tenth := int64(1); tenth <= 10; tenth++ {
		from, began, before := copied, time.Now(), both(process.CPUSeconds)
		eventually(b, 5*time.Minute, "MirrorMaker 2 copies another tenth", func() error {
			<-poll
			listed, err := target.ListEndOffsets(b.Context(), "src.fill")
			copied = 0
			listed.Each(func(o kadm.ListedOffset) { copied += o.Offset })
			if err == nil && copied < mib*recordsPerMiB*tenth/10 {
				err = fmt.Errorf("it has copied %d records", copied)
			}
			return err
		})
		runs.add(float64(copied-from)/recordsPerMiB, began, both(process.CPUSeconds)-before, both(process.ResidentMiB))
	}
	return runs
}
