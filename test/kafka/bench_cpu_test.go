//go:build bench && kafka

package kafka_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/metastore/storetest"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const (
	cpuRecords    = 1_000_000
	cpuWarmUps    = 4
	cpuRounds     = 3
	cpuPartitions = 6
	cpuFetchWait  = 50 * time.Millisecond
	// cpuPasses is how often a round reads the topic. One pass takes a broker only about 0.1 s.
	cpuPasses = 3
)

// productionJVM are the options of Kafka's start script.
var productionJVM = []string{"-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35", "-XX:MaxInlineLevel=15"}

// cpuBroker is one side of the CPU comparison.
type cpuBroker struct {
	pid             int
	plain, tls, ca  string
	input, tlsProps string
}

// kcat returns the number of bytes printed.
func (s cpuBroker) kcat(b *testing.B, secure bool, args ...string) int64 {
	connect := []string{"-b", s.plain}
	if secure {
		// With Nagle's algorithm, kcat is several times slower over TLS.
		connect = []string{"-b", s.tls, "-X", "socket.nagle.disable=true", "-X", "security.protocol=ssl", "-X", "ssl.ca.location=" + s.ca}
	}
	file, err := os.CreateTemp(filepath.Dir(s.input), "kcat")
	if err != nil {
		b.Error(err)
		return 0
	}
	defer os.Remove(file.Name())
	defer file.Close()
	ctx, cancel := context.WithTimeout(b.Context(), 3*time.Minute) // kcat retries forever
	defer cancel()
	cmd := exec.CommandContext(ctx, "kcat", append(connect, args...)...)
	cmd.Stdout, cmd.Stderr = file, file
	if err := cmd.Run(); err != nil {
		out, _ := os.ReadFile(file.Name())
		b.Errorf("kcat %v: %v\n%.2000s", args, err, out)
	}
	printed, _ := file.Seek(0, io.SeekCurrent)
	return printed
}

func (s cpuBroker) produce(b *testing.B, secure bool, topic string, settings ...string) {
	s.kcat(b, secure, append([]string{"-P", "-t", topic, "-X", "enable.idempotence=true", "-X", "batch.size=16384", "-l", s.input}, kcatSettings(settings)...)...)
}

// consume reads a topic from its start. kcat's queue holds all of it: with a full queue kcat pauses
// for a second, and the brokers' idle time would count.
func (s cpuBroker) consume(b *testing.B, secure bool, topic string, settings ...string) {
	settings = append(settings, fmt.Sprint("fetch.wait.max.ms=", cpuFetchWait.Milliseconds()), "queued.min.messages=5000000", "queued.max.messages.kbytes=1000000")
	if n := s.kcat(b, secure, append([]string{"-C", "-t", topic, "-c", fmt.Sprint(cpuRecords), "-q", "-f", "."}, kcatSettings(settings)...)...); n != cpuRecords {
		b.Errorf("consumed %d records", n)
	}
}

func kcatSettings(settings []string) (args []string) {
	for _, s := range settings {
		args = append(args, "-X", s)
	}
	return args
}

// warmUpFetch sends tens of thousands of small fetches. Reading the topic takes about 30 large
// ones, far too few for the JVM to compile the code that serves them.
func (s cpuBroker) warmUpFetch(b *testing.B, secure bool) {
	for range 3 {
		s.consume(b, secure, "read", "max.partition.fetch.bytes=16384", "fetch.max.bytes=16384", "message.max.bytes=16384")
	}
}

// tail produces to a new topic while a consumer keeps up with it.
func (s cpuBroker) tail(b *testing.B, topic string) {
	cl := client(b, s.plain)
	defer cl.Close()
	createTopic(b.Context(), b, cl, topic, cpuPartitions, 1)
	var consumer sync.WaitGroup
	defer consumer.Wait()
	consumer.Go(func() { s.consume(b, false, topic) })
	s.produce(b, false, topic, "compression.codec=lz4")
}

// mirror has a new standby copy the topic over TLS, and returns the standby's CPU seconds.
func (s cpuBroker) mirror(b *testing.B) float64 {
	n := startNode(b, "standby", "--source", s.tls, "--source-config", s.tlsProps, "--topics", "read")
	defer os.RemoveAll(n.dir)
	defer n.kill()
	eventually(b, 0, "the copy", func() error {
		if code, _, said := n.tidemark("mirror", "wait", "standby"); code != 0 {
			return fmt.Errorf("exit %d: %s", code, said)
		}
		return nil
	})
	return process.CPUSeconds(b, n.PID())
}

// startCPUBrokers returns Kafka and Tidemark.
func startCPUBrokers(b *testing.B) [2]cpuBroker {
	authority, dir := storetest.NewAuthority(b), b.TempDir()
	certificate := authority.Certificate("127.0.0.1", "localhost")
	var sides [2]cpuBroker
	for i := range sides {
		sides[i] = cpuBroker{tls: fmt.Sprint("localhost:", ports.Free(b)), ca: authority.File, input: filepath.Join(dir, "input"), tlsProps: filepath.Join(dir, "client")}
	}
	var input bytes.Buffer
	r := rand.New(rand.NewPCG(1, 1))
	for i := range cpuRecords {
		fmt.Fprintf(&input, `{"id":%d,"user":"user-%05d","event":%q,"amount":%.2f,"currency":"EUR","ts":%d,"session":"%016x","page":"/products/%d"}`+"\n",
			i, r.IntN(50_000), []string{"view", "click", "add_to_cart", "purchase"}[r.IntN(4)], r.Float64()*500, 1_700_000_000_000+i*7, r.Uint64(), r.IntN(9000))
	}
	for path, data := range map[string][]byte{sides[0].input: input.Bytes(), sides[0].tlsProps: []byte("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=" + authority.File)} {
		must.NoError(b, os.WriteFile(path, data, 0o600))
	}
	kafka := cluster.Start(b, cluster.Options{
		JVM:           productionJVM,
		MoreListeners: []string{"SSL://" + sides[0].tls},
		Props: map[string]string{"listener.security.protocol.map": "CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
			"ssl.keystore.type": "PEM", "ssl.keystore.location": certificate, "log.segment.delete.delay.ms": "0",
			// Kafka's defaults, which the test cluster shortens.
			"log.retention.check.interval.ms": "300000", "log.cleaner.backoff.ms": "15000", "broker.session.timeout.ms": "9000", "broker.heartbeat.interval.ms": "2000"},
	})
	n := newNode(b, "serve")
	n.Args = []string{"serve", "--data-dir", n.dir, "--http", n.http, "--set", "listeners=PLAINTEXT://" + n.kafka + ",SSL://" + sides[1].tls, "--set", "ssl.keystore.location=" + certificate}
	n.start()
	n.waitReady()
	sides[0].pid, sides[0].plain, sides[1].pid, sides[1].plain = kafka.Node(1).Pid(), kafka.Bootstrap(), n.PID(), n.kafka
	return sides
}

// BenchmarkBrokerCPU is `make bench B=cpu`: Tidemark's CPU time divided by a warmed-up Kafka's.
// Kafka's time in every round is logged, to show whether it had settled.
func BenchmarkBrokerCPU(b *testing.B) {
	sides := startCPUBrokers(b)
	for _, s := range sides {
		createTopic(b.Context(), b, client(b, s.plain), "read", cpuPartitions, 1)
		s.produce(b, false, "read")
	}
	produce := func(name string, secure bool, settings ...string) {
		b.Run(name, func(b *testing.B) {
			for _, s := range sides {
				cl := client(b, s.plain)
				createTopic(b.Context(), b, cl, name, cpuPartitions, 1)
				defer kadm.NewClient(cl).DeleteTopic(b.Context(), name)
			}
			compareCPU(b, sides, func(s cpuBroker) { s.produce(b, secure, name, settings...) })
		})
	}
	for _, codec := range []string{"lz4", "snappy", "zstd", "gzip", "none"} {
		produce("produce-"+codec, false, "compression.codec="+codec)
	}
	produce("produce-tls-lz4", true, "compression.codec=lz4")
	produce("produce-tls-none", true) // kcat sends these in very small TLS records
	produce("produce-tls-nagle", true, "socket.nagle.disable=false")
	consume := func(name string, secure bool) {
		b.Run(name, func(b *testing.B) {
			sides[0].warmUpFetch(b, secure)
			compareCPU(b, sides, func(s cpuBroker) {
				for range cpuPasses {
					s.consume(b, secure, "read")
				}
			})
		})
	}
	consume("consume-plain", false)
	consume("consume-tls", true)
	b.Run("tail-lz4", func(b *testing.B) {
		topics := 0
		compareCPU(b, sides, func(s cpuBroker) { topics++; s.tail(b, fmt.Sprint("tail-", topics)) })
	})
	b.Run("mirror-tls", func(b *testing.B) {
		var standby []float64
		compareCPU(b, sides, func(s cpuBroker) { standby = append(standby, s.mirror(b)) })
		b.Logf("the standby's CPU seconds, with startup: %.2f", standby)
	})
}

// compareCPU alternates Kafka and Tidemark.
func compareCPU(b *testing.B, sides [2]cpuBroker, work func(cpuBroker)) {
	var seconds, elapsed [2][]float64
	var ratios []float64
	for round := range cpuWarmUps + cpuRounds {
		for i, s := range sides {
			before, began := process.CPUSeconds(b, s.pid), time.Now()
			work(s)
			if b.Failed() {
				return
			}
			elapsed[i] = append(elapsed[i], time.Since(began).Seconds())
			seconds[i] = append(seconds[i], process.CPUSeconds(b, s.pid)-before)
		}
		if round >= cpuWarmUps {
			ratios = append(ratios, seconds[1][round]/seconds[0][round])
		}
	}
	b.Logf("Kafka: CPU seconds %.3f, elapsed %.1f", seconds[0], elapsed[0])
	b.ReportMetric(median(ratios), "cpu-ratio")
	b.Logf("Tidemark: ratios %.2f, CPU seconds %.3f, elapsed %.1f", ratios, seconds[1], elapsed[1])
}
