//go:build kafka && soak

package soak

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const (
	mirror = "standby"
	// roundEvery is the interval of the operations, and of the samples that follow them.
	roundEvery = 30 * time.Second
	// shortestChecked is the shortest run whose first period outlasts the node's fixed windows:
	// five minutes of metadata revisions, and five of transaction history.
	shortestChecked = 45 * time.Minute
)

// Everything that expires does so within minutes, so that an hour covers many lifetimes.
var (
	kafkaSettings = map[string]string{
		"log.retention.check.interval.ms": "5000", "log.cleaner.backoff.ms": "5000", "log.segment.delete.delay.ms": "1000",
		"broker.session.timeout.ms": "9000", "broker.heartbeat.interval.ms": "2000", "offsets.topic.segment.bytes": "1048576",
		"log.cleaner.delete.retention.ms": "60000", "producer.id.expiration.ms": "120000", "producer.id.expiration.check.interval.ms": "10000",
		"transactional.id.expiration.ms": "120000", "transaction.remove.expired.transaction.cleanup.interval.ms": "10000",
	}
	standbySettings = []string{
		"mirror.history.ms=120000", "vault.max.age.ms=180000", "log.retention.check.interval.ms=10000", "log.segment.delete.delay.ms=1000",
		"offsets.retention.minutes=2", "offsets.retention.check.interval.ms=10000", "offsets.topic.num.partitions=2", "offsets.topic.segment.bytes=65536",
		"log.cleaner.delete.retention.ms=60000", "producer.id.expiration.ms=120000", "transactional.id.expiration.ms=120000",
		"http.pprof.enable=true",
	}
)

// site is a Kafka broker with its standby.
type site struct {
	t       *testing.T
	kafka   *cluster.Cluster
	client  *kgo.Client
	admin   *kadm.Client
	standby *process.Node
	token   string
	// replicas is the replication factor of new topics at Kafka.
	replicas int16
}

// startKafka returns a site without a standby.
func startKafka(t *testing.T, o cluster.Options) *site {
	o.Authorizer = true
	s := &site{t: t, token: rand.Text(), kafka: cluster.Start(t, o), replicas: int16(max(o.Brokers, 1))}
	s.client = kclient.New(t, s.kafka.AdminBootstrap())
	s.admin = kadm.NewClient(s.client)
	return s
}

// newNode prepares a node that logs to a file among the test's artifacts.
func (s *site) newNode(name, command string, args ...string) *process.Node {
	n, tokenFile := process.NewNode(s.t, process.Binary(s.t, "soak")), filepath.Join(s.t.TempDir(), "token")
	must.NoError(s.t, os.WriteFile(tokenFile, []byte(s.token), 0o600))
	n.Env = []string{"TIDEMARK_TOKEN_FILE=" + tokenFile}
	n.LogFile = filepath.Join(s.t.ArtifactDir(), name+".log")
	return n.SetCommand(command, args...).Set(standbySettings...).Set("http.token.file=" + tokenFile)
}

func startSite(t *testing.T) *site {
	s := startKafka(t, cluster.Options{Props: kafkaSettings})
	s.standby = s.newNode("standby", "standby", "--source", s.kafka.AdminBootstrap())
	s.standby.StartReady()
	return s
}

func runLength(t *testing.T) time.Duration {
	length, err := time.ParseDuration(cmp.Or(os.Getenv("TIDEMARK_SOAK_TIME"), "1h"))
	if err != nil || length < roundEvery {
		t.Fatalf("TIDEMARK_SOAK_TIME must be a duration of at least %s: %v", roundEvery, err)
	}
	return length
}

// TestSoak runs for TIDEMARK_SOAK_TIME. Pauses and crashes of Kafka end after three of the five
// periods: they renew the mirror's sessions, which would hide what grows within one.
func TestSoak(t *testing.T) {
	length, s := runLength(t), startSite(t)
	stopTraffic := s.startTraffic(250 * time.Millisecond)
	s.standby.Run("mirror", "wait", mirror, "--for", "mirroring")

	var samples []sample
	t.Log(header())
	tick := time.NewTicker(roundEvery)
	defer tick.Stop()
	start := time.Now()
	for round := 0; time.Since(start) < length; round++ {
		<-tick.C
		ctx, cancel := context.WithTimeout(t.Context(), process.Timeout)
		s.operate(ctx, round, time.Since(start) < length*3/periods)
		samples = append(samples, s.sample(ctx, time.Since(start)))
		cancel()
		t.Log(samples[round])
	}

	stopTraffic()
	s.standby.Run("mirror", "wait", mirror)
	s.standby.Run("mirror", "verify", mirror)
	if err := s.standby.Stop(); err != nil {
		t.Error(err)
	}
	if length < shortestChecked {
		t.Skipf("growth is not checked in a run of less than %s", shortestChecked)
	}
	checkLevels(t, samples, length)
}

func checkLevels(t *testing.T, samples []sample, length time.Duration) {
	levels, err := medians(samples, length)
	must.NoError(t, err)
	t.Log("medians of the periods:")
	t.Log(header())
	for _, level := range levels {
		t.Log(level)
	}
	for _, problem := range growth(levels) {
		t.Error(problem)
	}
}

func header() string {
	line := fmt.Sprintf("%7s", "time")
	for _, s := range series {
		line += " " + s.name
	}
	return line
}
