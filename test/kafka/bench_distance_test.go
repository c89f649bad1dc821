//go:build bench && kafka

package kafka_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/ports"
	"tidemark/test/chaos/links"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// docs/internals/benchmarks.md describes the method of these benchmarks.

const (
	regionRoundTrip = 80 * time.Millisecond
	recordsPerMiB   = 1024
)

// regions is a source and a way to start standbys at a distance from it. The benchmark's own
// clients reach both without delay.
type regions struct {
	source  string
	dial    kgo.Opt
	standby func(b *testing.B, topics string) *node
}

// fill creates a topic of one partition.
func (r regions) fill(b *testing.B, topic string, mib int64, batchBytes int32) {
	cl := client(b, r.source, r.dial, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(batchBytes))
	createTopic(b.Context(), b, cl, topic, 1, 1)
	produceSized(b, cl, topic, mib*recordsPerMiB, func(int64) int { return 1 << 20 / recordsPerMiB })
}

// copyRate returns the MiB/s at which a topic grows from one offset to another.
func copyRate(b *testing.B, cl *kgo.Client, topic string, from, to int64) float64 {
	from = awaitOffset(b, cl, topic, from)
	began := time.Now()
	return float64(awaitOffset(b, cl, topic, to)-from) / recordsPerMiB / time.Since(began).Seconds()
}

func (r regions) catchUp(b *testing.B, topic string, mib int64) float64 {
	n := r.standby(b, topic)
	defer os.RemoveAll(n.dir)
	defer n.kill()
	return copyRate(b, client(b, n.kafka, r.dial), topic, 1, mib*recordsPerMiB)
}

// liveLag reports the time from producing a record to consuming it on the standby, without and with
// a backfill. It also consumes at the source, to show which delays arise before the mirror.
func (r regions) liveLag(b *testing.B, backlog string, mib int64) {
	figures := map[string][]float64{}
	for run := range option(b, "RUNS", 5) {
		topic := fmt.Sprint("live-", run)
		producer := client(b, r.source, r.dial, kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		createTopic(b.Context(), b, producer, topic, 4, 1)
		produceSized(b, producer, topic, 4, func(int64) int { return 1 })
		n := r.standby(b, topic)
		standby := client(b, n.kafka, r.dial)
		awaitOffset(b, standby, topic, 1)
		consumers := []*kgo.Client{client(b, n.kafka, r.dial, kgo.ConsumeTopics(topic)), client(b, r.source, r.dial, kgo.ConsumeTopics(topic))}
		wait := func() { time.Sleep(3 * time.Second) } // the length of a sample
		lagDuring(b, producer, consumers, wait)        // warm-up
		quiet, rate := lagDuring(b, producer, consumers, wait), 0.0
		busy := lagDuring(b, producer, consumers, func() {
			alter := exec.Command(n.Bin, "mirror", "alter", "standby", "--yes", "--topics", topic+"|"+backlog)
			alter.Env, alter.Stderr = append(os.Environ(), "TIDEMARK_API=http://"+n.http), os.Stderr
			must.NoError(b, n.Launch(alter), alter.Wait())
			rate = copyRate(b, standby, backlog, 1, mib*recordsPerMiB)
		})
		b.Logf("backfill at %.0f MiB/s; standby: %s; source: %s", rate, busy[0], busy[1])
		for unit, value := range map[string]float64{"quiet-p99-ms": quiet[0].p99(), "backfill-p99-ms": busy[0].p99(), "source-p99-ms": busy[1].p99(),
			"backfill-MiB/s": rate, "RSS-MiB": process.ResidentMiB(b, n.PID())} {
			figures[unit] = append(figures[unit], value)
		}
		for _, cl := range append(consumers, producer, standby) {
			cl.Close()
		}
		n.kill()
		_ = os.RemoveAll(n.dir)
	}
	for unit, values := range figures {
		b.ReportMetric(median(values), unit)
	}
}

// recordDelay is how long a record took to reach a consumer. sent counts from the start of the sample.
type recordDelay struct{ sent, took time.Duration }

// delays are sorted, the longest last.
type delays []recordDelay

func (d delays) p99() float64 { return d[len(d)*99/100].took.Seconds() * 1000 }

func (d delays) String() string {
	worst := d[len(d)-1]
	return fmt.Sprintf("p99 %.0f ms, at worst %d ms after %.2f s", d.p99(), worst.took.Milliseconds(), worst.sent.Seconds())
}

// lagDuring produces 200 records per second while work runs, and waits until each consumer has all of them.
func lagDuring(b *testing.B, producer *kgo.Client, consumers []*kgo.Client, work func()) []delays {
	ctx, cancel := context.WithTimeout(b.Context(), 5*time.Minute)
	defer cancel()
	var outstanding, loops sync.WaitGroup
	seen, began := make([]delays, len(consumers)), time.Now()
	for i, consumer := range consumers {
		loops.Go(func() {
			for ctx.Err() == nil {
				consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
					if sent, err := time.ParseDuration(string(r.Key)); err == nil {
						seen[i] = append(seen[i], recordDelay{sent, time.Since(began) - sent})
						outstanding.Done()
					}
				})
			}
			slices.SortFunc(seen[i], func(x, y recordDelay) int { return cmp.Compare(x.took, y.took) })
		})
	}
	producing, stop := context.WithCancel(ctx)
	outstanding.Go(func() {
		for tick := time.Tick(5 * time.Millisecond); producing.Err() == nil; <-tick {
			outstanding.Add(len(consumers))
			producer.Produce(ctx, &kgo.Record{Key: []byte(time.Since(began).String()), Value: make([]byte, 100)}, nil)
		}
	})
	work()
	stop()
	go func() { outstanding.Wait(); cancel() }()
	if loops.Wait(); errors.Is(ctx.Err(), context.DeadlineExceeded) {
		b.Fatal("some live records never reached a consumer")
	}
	return seen
}

func BenchmarkDistanceRelay(b *testing.B) {
	mib := benchMiB(b) / 2
	kafka, delay := startBehindRelay(b, cluster.Options{JVM: []string{"-Xmx1g"}})
	r := regions{source: kafka.AdminBootstrap(), dial: kgo.Dialer(new(net.Dialer).DialContext), standby: func(b *testing.B, topics string) *node {
		n := startNode(b, "standby", "--source", delay.Addr().String(), "--topics", topics)
		n.Launch = (*exec.Cmd).Start
		return n
	}}
	r.fill(b, "large", mib, 1_000_000)
	for _, topic := range []string{"large", "medium"} {
		b.Run(topic+"-batches", func(b *testing.B) {
			if topic == "medium" {
				r.fill(b, topic, mib, 64<<10)
			}
			var near, far []float64
			for range 3 {
				delay.SetRoundTrip(0)
				near = append(near, r.catchUp(b, topic, mib))
				delay.SetRoundTrip(regionRoundTrip)
				far = append(far, r.catchUp(b, topic, mib))
			}
			b.Logf("MiB/s at 0 ms %.0f, at 80 ms %.0f", near, far)
			slices.Sort(near)
			slices.Sort(far)
			b.ReportMetric(near[1], "0ms-MiB/s")
			b.ReportMetric(far[1], "80ms-MiB/s")
			b.ReportMetric(far[1]/near[1], "80ms/0ms")
		})
	}
	delay.SetRoundTrip(regionRoundTrip)
	b.Run("live", func(b *testing.B) { r.liveLag(b, "large", mib) })
	b.Run("1000-topics", r.manyTopics)
}

func (r regions) manyTopics(b *testing.B) {
	cl := client(b, r.source)
	topics := createSmallTopics(b, cl, 1000)
	commitEach(b, cl, topics, 1)
	n := r.standby(b, "small-.*")
	standby := client(b, n.kafka)
	timed := func(unit string, f func()) {
		began := time.Now()
		f()
		b.ReportMetric(time.Since(began).Seconds(), unit)
	}
	timed("discover-s", func() {
		for _, topic := range topics {
			awaitOffset(b, standby, topic, 2)
		}
	})
	awaitCommits(b, standby, topics, 1)
	n.mustRun("mirror", "pause", "standby")
	commitEach(b, cl, topics, 2)
	timed("groups-s", func() {
		n.mustRun("mirror", "resume", "standby")
		awaitCommits(b, standby, topics, 2)
	})
	timed("verify-s", func() { n.mustRun("mirror", "verify", "standby") })
}

// delayedNamespaces returns two network namespaces with Ethernet-sized packets and a delay line between them.
func delayedNamespaces(b *testing.B) (source, standby cluster.Place) {
	network, err := links.Namespaces(2)
	if err != nil {
		b.Fatalf("network namespaces need root and /dev/net/tun: %v", err)
	}
	b.Cleanup(func() { _ = network.Close() })
	place := func(id, other int) cluster.Place {
		network.Set(id, other, links.Way{Delay: regionRoundTrip / 2})
		for _, cmd := range []*exec.Cmd{
			exec.Command("ip", "link", "set", "tun0", "txqueuelen", "10000"),
			exec.Command("ip", "route", "add", network.Place(other).Host, "dev", "tun0", "mtu", "1500"),
		} {
			if err := errors.Join(network.Start(id, cmd), cmd.Wait()); err != nil {
				b.Fatalf("%s: %v", cmd, err)
			}
		}
		return cluster.Place{Host: network.Place(id).Host, Dial: network.Dial, Start: func(cmd *exec.Cmd) error { return network.Start(id, cmd) }}
	}
	return place(1, 2), place(2, 1)
}

func startKafkaAt(b *testing.B, at cluster.Place) string {
	return cluster.Start(b, cluster.Options{Combined: true, At: func(int) cluster.Place { return at },
		Props: map[string]string{"broker.session.timeout.ms": "300000"}}).Bootstrap()
}

func startStandbyAt(b *testing.B, far cluster.Place, source, topics string) *node {
	n := newNode(b, "standby", "--source", source, "--topics", topics, "--set", acceptsOthers)
	listen := slices.Index(n.Args, n.kafka)
	n.kafka = net.JoinHostPort(far.Host, strconv.Itoa(ports.Free(b)))
	n.Addr, n.Args[listen], n.Launch = n.kafka, n.kafka, far.Start
	n.start()
	return n
}

func BenchmarkDistancePackets(b *testing.B) {
	const mib = 256
	near, far := delayedNamespaces(b)
	source := startKafkaAt(b, near)
	r := regions{source: source, dial: kgo.Dialer(near.Dial), standby: func(b *testing.B, topics string) *node {
		return startStandbyAt(b, far, source, topics)
	}}
	r.fill(b, "backlog", mib, 64<<10)
	b.Run("catch-up", func(b *testing.B) {
		runs := []float64{r.catchUp(b, "backlog", mib), r.catchUp(b, "backlog", mib), r.catchUp(b, "backlog", mib)}
		slices.Sort(runs)
		b.Logf("MiB/s: %.1f", runs)
		ours, theirs := runs[1], r.mirrorMakerRate(b, far)
		b.ReportMetric(ours, "tidemark-MiB/s")
		b.ReportMetric(theirs, "mm2-MiB/s")
		b.ReportMetric(ours/theirs, "tidemark/mm2")
	})
	b.Run("live", func(b *testing.B) { r.liveLag(b, "backlog", mib) })
}

// MirrorMaker 2 gets Tidemark's fetch size and, like Tidemark, the kernel's receive buffer tuning.
const distantMirrorMaker = `clusters=src,dst
src.bootstrap.servers=%s
dst.bootstrap.servers=%s
src->dst.enabled=true
src->dst.topics=backlog
emit.heartbeats.enabled=false
emit.checkpoints.enabled=false
replication.factor=1
config.storage.replication.factor=1
offset.storage.replication.factor=1
status.storage.replication.factor=1
offset-syncs.topic.replication.factor=1
src.consumer.max.partition.fetch.bytes=4194304
src.consumer.receive.buffer.bytes=-1
src.consumer.max.poll.records=10000
dst.producer.batch.size=524288
`

// mirrorMakerRate measures six fetches after three for warm-up.
func (r regions) mirrorMakerRate(b *testing.B, at cluster.Place) float64 {
	libs := os.Getenv("TIDEMARK_MIRRORMAKER_LIBS")
	if libs == "" {
		b.Fatal("TIDEMARK_MIRRORMAKER_LIBS is not set: run `make bench B=distance`")
	}
	target, dir := startKafkaAt(b, at), b.TempDir()
	file := filepath.Join(dir, "mm2.properties")
	mm := &process.Process{Bin: "java", Launch: at.Start, LogFile: filepath.Join(dir, "mm2.log"), Args: []string{
		"-Xmx1g", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", filepath.Join(libs, "*"), "org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "dst"}}
	if err := errors.Join(os.WriteFile(file, fmt.Appendf(nil, distantMirrorMaker, r.source, target), 0o600), mm.Start()); err != nil {
		b.Fatal(err)
	}
	defer func() {
		if mm.End(syscall.SIGKILL); b.Failed() {
			b.Log(mm.LogEnd(4000))
		}
	}()
	return copyRate(b, client(b, target, r.dial), "src.backlog", 10*recordsPerMiB, 34*recordsPerMiB)
}
