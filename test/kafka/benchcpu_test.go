//go:build kafka

package kafka_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/metastore/storetest"
	"tidemark/test/kafka/cluster"
	"tidemark/test/process"
)

const (
	cpuRecords = 1_000_000
	cpuWarmUps = 4
	cpuRounds  = 3
)

// cpuBroker is one side of the CPU comparison.
type cpuBroker struct {
	pid             int
	plain, tls, ca  string
	input, tlsProps string
}

func (s cpuBroker) kcat(b *testing.B, secure bool, args ...string) []byte {
	connect := []string{"-b", s.plain}
	if secure {
		// With Nagle's algorithm, kcat is several times slower over TLS.
		connect = []string{"-b", s.tls, "-X", "socket.nagle.disable=true", "-X", "security.protocol=ssl", "-X", "ssl.ca.location=" + s.ca}
	}
	out, err := exec.CommandContext(b.Context(), "kcat", append(connect, args...)...).CombinedOutput()
	if err != nil {
		b.Fatalf("kcat %v: %v\n%.2000s", args, err, out)
	}
	return out
}

func (s cpuBroker) produce(b *testing.B, secure bool, topic, codec string) {
	s.kcat(b, secure, "-P", "-t", topic, "-X", "compression.codec="+codec, "-X", "enable.idempotence=true", "-X", "batch.size=16384", "-l", s.input)
}

func (s cpuBroker) consume(b *testing.B, secure bool) {
	if out := s.kcat(b, secure, "-C", "-t", "read", "-e", "-q", "-f", ".", "-X", "fetch.wait.max.ms=50", "-X", "queued.min.messages=2000000", "-X", "queued.max.messages.kbytes=1000000"); len(out) != cpuRecords {
		b.Fatalf("consumed %d records", len(out))
	}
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

// startCPUBrokers returns Kafka, with the JVM options of its start script, and Tidemark.
func startCPUBrokers(b *testing.B) [2]cpuBroker {
	authority, dir := storetest.NewAuthority(b), b.TempDir()
	certificate := authority.Certificate("127.0.0.1", "localhost")
	var sides [2]cpuBroker
	for i := range sides {
		sides[i] = cpuBroker{tls: fmt.Sprint("localhost:", cluster.FreePort(b)), ca: authority.File, input: filepath.Join(dir, "input"), tlsProps: filepath.Join(dir, "client")}
	}
	var input bytes.Buffer
	r := rand.New(rand.NewPCG(1, 1))
	for i := range cpuRecords {
		fmt.Fprintf(&input, `{"id":%d,"user":"user-%05d","event":%q,"amount":%.2f,"currency":"EUR","ts":%d,"session":"%016x","page":"/products/%d"}`+"\n",
			i, r.IntN(50_000), []string{"view", "click", "add_to_cart", "purchase"}[r.IntN(4)], r.Float64()*500, 1_700_000_000_000+i*7, r.Uint64(), r.IntN(9000))
	}
	for path, data := range map[string][]byte{sides[0].input: input.Bytes(), sides[0].tlsProps: []byte("security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=" + authority.File)} {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			b.Fatal(err)
		}
	}
	kafka := cluster.Start(b, cluster.Options{
		JVM:           []string{"-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35", "-XX:MaxInlineLevel=15"},
		MoreListeners: []string{"SSL://" + sides[0].tls},
		Props: map[string]string{"listener.security.protocol.map": "CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL",
			"ssl.keystore.type": "PEM", "ssl.keystore.location": certificate, "log.segment.delete.delay.ms": "0"},
	})
	n := newNode(b, "serve")
	n.Args = []string{"serve", "--data-dir", n.dir, "--http", n.http, "--set", "listeners=PLAINTEXT://" + n.kafka + ",SSL://" + sides[1].tls, "--set", "ssl.keystore.location=" + certificate}
	n.start()
	n.waitReady()
	sides[0].pid, sides[0].plain, sides[1].pid, sides[1].plain = kafka.Node(1).Pid(), kafka.Bootstrap(), n.PID(), n.kafka
	return sides
}

// BenchmarkBrokerCPU is `make bench-cpu`: Tidemark's CPU time divided by a warmed-up Kafka's.
// Kafka's time in every round is logged, to show whether it had settled.
func BenchmarkBrokerCPU(b *testing.B) {
	sides := startCPUBrokers(b)
	for _, s := range sides {
		createTopic(b.Context(), b, client(b, s.plain), "read", 6, 1)
		s.produce(b, false, "read", "none")
	}
	produce := func(name, codec string, secure bool) {
		b.Run(name, func(b *testing.B) {
			for _, s := range sides {
				cl := client(b, s.plain)
				createTopic(b.Context(), b, cl, name, 6, 1)
				defer kadm.NewClient(cl).DeleteTopic(b.Context(), name)
			}
			compareCPU(b, sides, func(s cpuBroker) { s.produce(b, secure, name, codec) })
		})
	}
	for _, codec := range []string{"lz4", "snappy", "zstd", "gzip", "none"} {
		produce("produce-"+codec, codec, false)
	}
	produce("produce-tls", "none", true)
	b.Run("consume-plain", func(b *testing.B) { compareCPU(b, sides, func(s cpuBroker) { s.consume(b, false) }) })
	b.Run("consume-tls", func(b *testing.B) { compareCPU(b, sides, func(s cpuBroker) { s.consume(b, true) }) })
	b.Run("mirror-tls", func(b *testing.B) {
		var standby []float64
		compareCPU(b, sides, func(s cpuBroker) { standby = append(standby, s.mirror(b)) })
		b.Logf("the standby's CPU seconds, with startup: %.2f", standby)
	})
}

func compareCPU(b *testing.B, sides [2]cpuBroker, work func(cpuBroker)) {
	var seconds [2][]float64
	var ratios []float64
	for round := range cpuWarmUps + cpuRounds {
		for i, s := range sides {
			before := process.CPUSeconds(b, s.pid)
			work(s)
			seconds[i] = append(seconds[i], process.CPUSeconds(b, s.pid)-before)
		}
		if round >= cpuWarmUps {
			ratios = append(ratios, seconds[1][round]/seconds[0][round])
		}
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[cpuRounds/2], "cpu-ratio")
	b.Logf("ratios %.2f; CPU seconds of Kafka %.3f, of Tidemark %.3f", ratios, seconds[0], seconds[1])
}
