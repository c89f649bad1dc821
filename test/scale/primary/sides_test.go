//go:build kafka && bench

package primary

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/site"
)

// side is three brokers that use TLS with their clients and with each other.
type side struct {
	b         *testing.B
	bootstrap string
	pids      []int
	tls       *tls.Config
	settings  map[string]string
	// warmUp is how long each workload runs before it is measured.
	warmUp time.Duration
}

func newSide(b *testing.B, warmUp time.Duration) *side {
	ca := authtest.NewCA(b)
	certificate := ca.Issue("broker", 3*time.Hour, "localhost", "127.0.0.1", "127.0.0.2")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca.CertPEM()))
	return &side{b: b, warmUp: warmUp, tls: &tls.Config{RootCAs: roots}, settings: map[string]string{
		"listener.security.protocol.map": "CLIENT:SSL,INTERNAL:SSL,CONTROLLER:PLAINTEXT", "min.insync.replicas": "2",
		"ssl.keystore.type": "PEM", "ssl.keystore.location": authtest.File(b, certificate.KeyPEM()+certificate.CertPEM()),
		"ssl.truststore.type": "PEM", "ssl.truststore.location": authtest.File(b, ca.CertPEM()),
		"transaction.state.log.replication.factor": "3", "transaction.state.log.min.isr": "2",
		"transaction.state.log.num.partitions": "50",
	}}
}

func startKafka(b *testing.B) *side {
	s := newSide(b, 8*time.Second)
	maps.Copy(s.settings, map[string]string{ // Kafka's defaults, which the fixture shortens
		"log.retention.check.interval.ms": "300000", "log.cleaner.backoff.ms": "15000",
		"broker.session.timeout.ms": "9000", "broker.heartbeat.interval.ms": "2000",
	})
	kafka := cluster.Start(b, cluster.Options{Brokers: 3, Combined: true, Host: "localhost", Props: s.settings, JVM: []string{
		"-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
		"-XX:MaxInlineLevel=15", "-XX:-UseDynamicNumberOfCompilerThreads",
	}})
	s.bootstrap = kafka.Bootstrap()
	for id := 1; id <= 3; id++ {
		s.pids = append(s.pids, kafka.Node(id).Pid())
	}
	s.warmCompilers()
	return s
}

// warmCompilers runs the workloads of each kind three times as fast, until the JVMs have compiled their code.
func (s *side) warmCompilers() {
	long := *s
	long.warmUp = 55 * time.Second
	for _, w := range workloads[:warmingWorkloads] {
		w.name = "warm-" + w.name
		w.every /= 3
		long.measure(w)
	}
}

func startTidemark(b *testing.B) *side {
	s := newSide(b, 4*time.Second)
	nodes := site.NewTidemark(b, site.TidemarkOptions{Nodes: 3, ClientHost: "localhost"})
	for key, value := range s.settings {
		nodes.Set(key + "=" + value)
	}
	nodes.Start()
	s.bootstrap = strings.Join(nodes.Advertised, ",")
	for _, n := range nodes.Nodes {
		s.pids = append(s.pids, n.PID())
	}
	return s
}

func (s *side) client(opts ...kgo.Opt) *kgo.Client {
	return kclient.New(s.b, s.bootstrap, append([]kgo.Opt{
		kgo.DialTLSConfig(s.tls), kclient.Partitioned(), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.FetchMaxWait(500 * time.Millisecond), kgo.DisableClientMetrics(),
	}, opts...)...)
}

// cpuSeconds returns the brokers' time so far without the JVMs' compiler threads, and the time of those.
func (s *side) cpuSeconds() (serving, compiling float64) {
	for _, pid := range s.pids {
		serving += process.CPUSeconds(s.b, pid)
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		for _, thread := range threads {
			stat, _ := os.ReadFile(thread)
			if _, fields, found := strings.Cut(string(stat), "CompilerThre) "); found {
				var user, system float64
				_, _ = fmt.Sscan(strings.Join(strings.Fields(fields)[11:], " "), &user, &system)
				compiling += (user + system) / 100
			}
		}
	}
	return serving - compiling, compiling
}

// residentMiB returns the memory of all three brokers.
func (s *side) residentMiB() (sum float64) {
	for _, pid := range s.pids {
		sum += process.ResidentMiB(s.b, pid)
	}
	return sum
}
