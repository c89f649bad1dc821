//go:build bench && kafka

package kafka_test

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/relay"
	"tidemark/test/fixture/site"
)

// BenchmarkGuest times the whole command of a guest at the site of a default Kafka, whose packets take 80 ms to the standby.
func BenchmarkGuest(b *testing.B) {
	b.Run("one-partition", benchGuestPartition)
	b.Run("transactions", benchGuestTransactions)
	for _, gib := range []int{1, 20} {
		b.Run(fmt.Sprintf("stored-%dGiB", gib), func(b *testing.B) { benchGuestTail(b, gib) })
	}
	b.Run("3000-partitions-on-disk", func(b *testing.B) { benchGuestPartitions(b, "") })
	// In production, Kafka's brokers do not share a disk.
	b.Run("3000-partitions-in-memory", func(b *testing.B) { benchGuestPartitions(b, inMemory(b)) })
}

func benchGuestPartition(b *testing.B) {
	const mirroredMiB, returnedMiB = 300, 600
	g := newDistantGuest(b, 3, "")
	g.create(1, "large")
	g.fill(g.kafka, "large", mirroredMiB)
	g.mirror("create", "--source", g.cluster.DistantBootstrap())
	mirrored := copyRate(b, client(b, g.here), "large", 1, mirroredMiB*recordsPerMiB)
	g.awaitStandby(g.kafka, "large")
	g.mirror("failover", "--yes")
	g.fill(g.here, "large", returnedMiB)
	b.ReportMetric(returnedMiB/g.timeCommand(b).Seconds(), "MiB/s")
	b.ReportMetric(mirrored, "mirror-MiB/s")
	g.requireEqualFiles("large")
}

func benchGuestTransactions(b *testing.B) {
	const producers, transactions = 4, 40_000
	g := newDistantGuest(b, 3, "")
	g.create(1, "orders")
	g.write(g.kafka, "orders", 0, 10, "mirrored")
	g.mirrorAndFailOver("orders")
	var writing errgroup.Group
	for n := range producers {
		cl := client(b, g.here, kgo.TransactionalID(fmt.Sprint("orders", n)), kgo.DefaultProduceTopic("orders"), kgo.ProducerLinger(0))
		writing.Go(func() (err error) {
			defer cl.Close()
			for i := 0; i < transactions/producers && err == nil; i++ {
				err = cmp.Or(cl.BeginTransaction(), cl.ProduceSync(g.ctx, kgo.SliceRecord(make([]byte, 100))).FirstErr(),
					cl.EndTransaction(g.ctx, kgo.TryCommit))
			}
			return err
		})
	}
	must.NoError(b, writing.Wait())
	g.awaitStable(g.here, "orders")
	b.ReportMetric(transactions/g.timeCommand(b).Seconds(), "transactions/s")
	g.requireEqualFiles("orders")
}

// benchGuestTail has one broker, so that the disk holds the stored data only twice.
func benchGuestTail(b *testing.B, gib int) {
	const tail, added = 100, 1000
	g := newDistantGuest(b, 1, "")
	g.create(1, "stored")
	g.write(g.kafka, "stored", 0, 1, "mirrored")
	g.mirror("create", "--source", g.kafka)
	for range gib { // the mirror reads each part while it is cached
		g.fill(g.kafka, "stored", 1024)
		g.awaitStandby(g.kafka, "stored")
	}
	g.moveAwayAndFailOver("stored")
	want := g.ends(g.kafka, "stored")["stored"][0].Offset + tail + added
	g.writeUnkeyed(g.kafka, tail, 1, "stored")
	g.writeUnkeyed(g.here, added, 1, "stored")
	syscall.Sync() // the setup's writes are not part of the return
	g.timeCommand(b)
	if end := g.ends(g.kafka, "stored")["stored"][0].Offset; end < want {
		b.Errorf("Kafka's log ends at %d, want at least %d", end, want)
	}
}

// benchGuestPartitions has ten old and ten new records in each partition, and a tail in each topic.
func benchGuestPartitions(b *testing.B, dir string) {
	const partitions = 100
	var topics []string
	for n := range 30 {
		topics = append(topics, fmt.Sprint("small-", n))
	}
	g := newDistantGuest(b, 3, dir)
	g.create(partitions, topics...)
	g.writeUnkeyed(g.kafka, 10, partitions, topics...)
	g.mirrorAndFailOver(topics...)
	g.writeUnkeyed(g.kafka, 1, 1, topics...)
	g.writeUnkeyed(g.here, 10, partitions, topics...)
	g.awaitFullISRs(g.kafka)
	g.timeCommand(b)
	g.requireEqualFiles(topics...)
}

// BenchmarkGuestScale times a return and an abort on both sides of the 10,000 records that Kafka's controller accepts at once.
func BenchmarkGuestScale(b *testing.B) {
	for _, partitions := range []int{3000, 12_000} {
		b.Run(fmt.Sprint(partitions), func(b *testing.B) { benchGuestScale(b, partitions) })
	}
}

// benchGuestScale has one broker and no distance, which leaves the work that grows with the partitions.
func benchGuestScale(b *testing.B, total int) {
	const partitions, patience = 100, 10 * time.Minute
	var topics []string
	for n := range total / partitions {
		topics = append(topics, fmt.Sprint("small-", n))
	}
	kafka := cluster.Start(b, cluster.Options{Dir: inMemory(b), JVM: []string{"-Xmx2g", "-XX:+UseSerialGC"}, Props: defaultTimers})
	g := distantGuest{newGuestTrip(b, kafka, 1, "log.cleaner.backoff.ms=15000", "mirror.metadata.refresh.ms=10000"), 1}
	g.create(partitions, topics...)
	g.writeUnkeyed(g.kafka, 10, partitions, topics...)
	g.mirror("create", "--source", g.kafka)
	g.mirror("wait")
	g.mirror("failover", "--yes")
	g.writeUnkeyed(g.kafka, 1, 1, topics...)
	g.writeUnkeyed(g.here, 10, partitions, topics...)

	g.timeCommand(b, "--api", "http://"+g.nodes[0].http)
	g.requireEqualFiles(topics...)

	g.mirror("wait") // the kept logs have their ends before the mirror has compared them
	g.mirror("failover", "--yes")
	g.writeUnkeyed(g.here, 10, partitions, topics...)
	copying := g.startGuest("--copy-only")
	await.NoErrorEvery(b, 100*time.Millisecond, patience, "Kafka has caught up", func() error {
		if !copying.Running() {
			b.Fatalf("the guest has ended: %s", copying.LastLine())
		}
		if !strings.Contains(copying.Output(), "Kafka has caught up") {
			return errors.New(copying.LastLine())
		}
		return nil
	})
	began := time.Now()
	g.mirror("return", "--abort", "--yes")
	b.ReportMetric(time.Since(began).Seconds(), "s-abort")
	g.requireEqualFiles(topics...)
}

func inMemory(b *testing.B) (dir string) {
	dir, err := os.MkdirTemp("/dev/shm", "kafka")
	must.NoError(b, err)
	b.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

var defaultTimers = map[string]string{
	"broker.session.timeout.ms": "9000", "broker.heartbeat.interval.ms": "2000",
	"log.retention.check.interval.ms": "300000", "log.cleaner.backoff.ms": "15000",
	"controller.quorum.fetch.timeout.ms": "20000", // not Kafka's default, so that a busy machine causes no elections
}

// distantGuest is a guestTrip of one node, in which only the benchmark's own clients cross no distance.
type distantGuest struct {
	*guestTrip
	replicas int16
}

// newDistantGuest puts Kafka's files in dir, unless that is empty.
func newDistantGuest(b *testing.B, brokers int, dir string) distantGuest {
	packets := relay.StartPackets(b, regionRoundTrip)
	kafka := cluster.Start(b, cluster.Options{Brokers: brokers, Combined: true, Packets: &packets, Dir: dir,
		JVM: []string{"-Xmx1g", "-XX:+UseSerialGC"}, Props: defaultTimers})
	g := newGuestTrip(b, kafka, 1, "log.cleaner.backoff.ms=15000")
	n := g.nodes[0]
	n.stop()
	g.flags = append(g.flags, site.ExposeToKafka(packets, regionRoundTrip, n.Node)...)
	n.StartReady()
	return distantGuest{g, int16(brokers)}
}

func (g distantGuest) create(partitions int32, topics ...string) {
	adm := g.admin(g.kafka)
	defer adm.Close()
	adm.SetTimeoutMillis(60_000)
	for _, topic := range topics {
		_, err := adm.CreateTopic(g.ctx, partitions, g.replicas, nil, topic)
		must.NoError(g.t, err)
	}
}

func (g distantGuest) fill(bootstrap, topic string, mib int64) {
	cl := client(g.t, bootstrap, kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer cl.Close()
	produceSized(g.t, cl, topic, mib*recordsPerMiB, func(int64) int { return 1 << 20 / recordsPerMiB })
}

// writeUnkeyed adds n records to each of the topics' first partitions.
func (g distantGuest) writeUnkeyed(bootstrap string, n, partitions int, topics ...string) {
	var records []*kgo.Record
	for _, topic := range topics {
		for i := range n * partitions {
			records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: make([]byte, 100)})
		}
	}
	must.NoError(g.t, kclient.Produce(g.ctx, bootstrap, records))
}

func (g distantGuest) mirrorAndFailOver(topics ...string) {
	g.mirror("create", "--source", g.cluster.DistantBootstrap())
	g.awaitStandby(g.kafka, topics...)
	g.mirror("failover", "--yes")
}

// moveAwayAndFailOver ends a setup that has mirrored without the delay.
func (g distantGuest) moveAwayAndFailOver(topic string) {
	g.mirror("alter", "--yes", "--source", g.cluster.DistantBootstrap())
	g.write(g.kafka, topic, 0, 1, "mirrored")
	g.awaitStandby(g.kafka, topic)
	g.mirror("failover", "--yes")
}

// timeCommand runs a return, and reports its time, its pause and the guest's memory.
func (g distantGuest) timeCommand(b *testing.B, args ...string) time.Duration {
	guest := &process.Process{Bin: g.nodes[0].Bin, LogFile: filepath.Join(b.TempDir(), "guest.log"),
		Args: slices.Concat([]string{"mirror", "return", "standby", "--yes"}, g.flags, args)}
	defer func() {
		guest.End(syscall.SIGKILL)
		b.Log(guest.LogEnd(6000))
	}()
	began, peakKiB := time.Now(), 0
	must.NoError(b, guest.Start())
	await.NoErrorEvery(b, 20*time.Millisecond, 10*time.Minute, "the guest ends", func() error {
		if !guest.Running() {
			return nil
		}
		peakKiB = max(peakKiB, peakResidentKiB(guest.PID()))
		return os.ErrDeadlineExceeded
	})
	took := time.Since(began)
	st, err := g.api.ReturnStatus(g.ctx, "standby")
	if guest.ExitCode() != 0 || err != nil {
		b.Fatalf("the guest's exit code is %d, and the status's error is %v", guest.ExitCode(), err)
	}
	b.ReportMetric(took.Seconds(), "s-in-all")
	b.ReportMetric(time.UnixMilli(int64(st.StartedAt)).Sub(began).Seconds(), "s-preview")
	b.ReportMetric(float64(st.PauseMs)/1000, "s-paused")
	b.ReportMetric(float64(peakKiB)/1024, "guest-peak-MiB")
	return took
}

// peakResidentKiB returns 0 for a process that has ended.
func peakResidentKiB(pid int) (kib int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, _ = fmt.Sscan(rest, &kib)
	return kib
}
