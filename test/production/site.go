//go:build kafka

package production

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/site"
	"tidemark/test/fixture/streams"
)

// Mirror is the name of the standby's mirror.
const Mirror = site.Mirror

const (
	// timeout allows for the first copy of 20 GiB on a busy machine.
	timeout = 15 * time.Minute
	// statePartitions is the partition count of the coordinators' topics.
	statePartitions = 5
)

// Streams is the application of a site with Profile.Shape.
var Streams = streams.Count{ID: "count", Input: "words", Output: "counts"}

// Site is a Kafka cluster, its applications and its standby. They end with the test.
type Site struct {
	Profile
	Kafka *cluster.Cluster
	// Nodes are the standby's. Their commands run as Admin.
	Nodes []*process.Node

	t       testing.TB
	standby *site.Tidemark
	admin   *kadm.Client       // at Kafka
	ca      *authtest.Identity // nil without Shape
	// stopFeeds and killStreams end the applications that were started last.
	stopFeeds   []func()
	killStreams func()

	declared map[string]declaredTopic
	// disconnected makes the platform's gateways drop their connections.
	disconnected atomic.Bool
	// topicOperator is held during a reconciliation, and guards topicOperatorPaused.
	topicOperator       sync.Mutex
	topicOperatorPaused bool
}

// Start returns a site whose standby has made its first copy, while the applications keep running at Kafka.
func Start(t testing.TB, p Profile) *Site {
	t.Helper()
	s, began := &Site{Profile: p, t: t, killStreams: func() {}, declared: map[string]declaredTopic{}}, time.Now()
	if p.Shape {
		s.ca = authtest.NewCA(t)
	}
	s.startKafka()
	if p.isAged() {
		s.writeAge()
	}
	if p.SizeMiB > 0 {
		s.writeBulk()
	}
	if p.Shape {
		s.grant()
		s.CreateTopic(Streams.Input, 3, nil)
		s.CreateTopic(Streams.Output, 3, nil)
	}
	s.startPlatform()
	s.StartApplications(s.Kafka.Bootstrap())
	s.StartStandby()
	t.Logf("the mirror was created after %s", time.Since(began).Round(time.Second))
	if p.Shape {
		s.AwaitOutput(s.Kafka.Bootstrap())
		t.Logf("Streams had committed after %s", time.Since(began).Round(time.Second))
	}
	s.AwaitCopy()
	if p.isAged() {
		s.leaveKeptCopy()
	}
	t.Logf("the first copy was complete after %s", time.Since(began).Round(time.Second))
	return s
}

// commonSettings are those of both clusters.
func (s *Site) commonSettings() map[string]string {
	replicas, inSync := fmt.Sprint(s.brokers()), fmt.Sprint(min(s.brokers(), 2))
	return map[string]string{
		"default.replication.factor": replicas, "min.insync.replicas": inSync,
		"offsets.topic.replication.factor": replicas, "offsets.topic.num.partitions": fmt.Sprint(statePartitions),
		"transaction.state.log.replication.factor": replicas, "transaction.state.log.min.isr": inSync,
		"transaction.state.log.num.partitions": fmt.Sprint(statePartitions), "group.initial.rebalance.delay.ms": "0",
	}
}

func (s *Site) startKafka() {
	o := cluster.Options{Brokers: s.brokers(), Combined: true, RoundTrip: s.RoundTrip, Props: s.commonSettings(),
		JVM: []string{"-Xmx2g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"}}
	// All processes share a few cores.
	o.Props["broker.session.timeout.ms"], o.Props["controller.quorum.fetch.timeout.ms"] = "60000", "20000"
	if s.Shape {
		s.secureKafka(&o)
	}
	if p := s.Platform; p != nil {
		o.Gateway = s.startGateway
		o.Props["broker.session.timeout.ms"] = "20000" // a restarted broker waits this long to register
		maps.Copy(o.Props, p.Settings)
		if p.AdminOnCluster != nil {
			o.Props["super.users"] = "User:ANONYMOUS"
		}
	}
	maps.Copy(o.Props, s.KafkaSettings)
	s.Kafka = cluster.Start(s.t, o)
	s.admin = kclient.Admin(s.t, s.Kafka.AdminBootstrap())
}

// StartStandby starts empty nodes that mirror Kafka, and makes them the site's standby.
func (s *Site) StartStandby() {
	s.standby = site.NewTidemark(s.t, site.TidemarkOptions{Nodes: s.brokers()})
	s.Nodes = s.standby.Nodes
	for _, n := range s.Nodes {
		settings := s.commonSettings()
		if s.Shape {
			s.secureNode(n, settings)
		}
		maps.Copy(settings, s.StandbySettings)
		for key, value := range settings {
			n.Set(key + "=" + value)
		}
		if token := settings["http.token.file"]; token != "" {
			n.Env = append(n.Env, "TIDEMARK_TOKEN_FILE="+token)
		}
	}
	s.standby.Start()
	if s.Shape {
		s.addUsers()
	}
	s.Run("mirror", "create", Mirror, "--source", s.Kafka.DistantBootstrap(), "--source-config", s.ClientFile(MirrorUser))
}

// Standby returns the addresses of the standby's running nodes.
func (s *Site) Standby() string {
	var addresses []string
	for _, n := range s.Nodes {
		if n.Running() {
			addresses = append(addresses, n.Addr)
		}
	}
	return strings.Join(addresses, ",")
}

// Run runs a command at the standby that must succeed, and returns its standard output.
func (s *Site) Run(args ...string) string {
	s.t.Helper()
	return s.Nodes[0].Run(args...)
}

// Client returns a client of App at either cluster.
func (s *Site) Client(bootstrap string, opts ...kgo.Opt) *kgo.Client {
	return kclient.New(s.t, bootstrap, append(s.ClientOptions(App), opts...)...)
}

// Status returns the mirror's status.
func (s *Site) Status() (st status.Status, err error) {
	_, stdout, stderr := s.Nodes[0].Command("mirror", "status", Mirror, "-o", "json")
	if err := json.Unmarshal([]byte(stdout), &st); err != nil {
		return st, fmt.Errorf("mirror status: %w: %s", err, stderr)
	}
	return st, nil
}

// AwaitCopy waits until the standby has every record that Kafka has now. A failed partition fails the test.
func (s *Site) AwaitCopy() {
	s.t.Helper()
	ends := s.ends(s.admin)
	if s.Platform != nil {
		delete(ends, s.Platform.OwnTopic)
	}
	s.await("the standby has Kafka's records", func() error {
		st, err := s.Status()
		for _, p := range st.Partitions {
			if p.ShownState() == "FAILED" {
				s.t.Fatalf("%s-%d has failed: %s", p.Topic, p.Partition, p.Reason)
			}
			if p.State == "MIRRORING" && int64(p.End) >= ends[p.Topic][p.Partition].Offset {
				delete(ends[p.Topic], p.Partition)
			}
		}
		ends.Each(func(o kadm.ListedOffset) { err = errors.Join(err, fmt.Errorf("%s-%d is behind", o.Topic, o.Partition)) })
		return err
	})
}

// AwaitCheck waits until mirror check passes, and returns its report.
func (s *Site) AwaitCheck() (report string) {
	s.t.Helper()
	await.NoErrorEvery(s.t, time.Second, process.Timeout, "mirror check passes", func() (err error) {
		report, err = s.Nodes[0].Try("mirror", "check", Mirror)
		return err
	})
	return report
}

// AwaitSavedHistory waits until the first node saves its transaction history again. After a crash of all nodes,
// a consistent point is no newer than that.
func (s *Site) AwaitSavedHistory() {
	s.t.Helper()
	file, began := filepath.Join(s.Nodes[0].Dir, "transactions", Mirror+".history"), time.Now()
	await.NoError(s.t, time.Minute, "the transaction history is saved", func() error {
		info, err := os.Stat(file)
		if err == nil && info.ModTime().Before(began) {
			return fmt.Errorf("it is from %s", info.ModTime())
		}
		return err
	})
}

// KillAll kills the standby, Kafka and the applications together.
func (s *Site) KillAll() {
	for i, n := range s.Nodes {
		n.Signal(syscall.SIGKILL)
		s.Kafka.Signal(i+1, syscall.SIGKILL, false)
	}
	s.Kafka.KillAll()
	for _, n := range s.Nodes {
		n.Kill()
	}
	s.KillApplications()
}

// StartNodes starts the standby's stopped nodes together, and waits until all are ready.
func (s *Site) StartNodes() {
	s.t.Helper()
	s.standby.Restart()
}

// ends returns the end offsets of topics, or of all but the internal ones.
func (s *Site) ends(admin *kadm.Client, topics ...string) (ends kadm.ListedOffsets) {
	s.t.Helper()
	s.await("every partition has an end offset", func() (err error) {
		ends, err = admin.ListEndOffsets(s.t.Context(), topics...)
		return errors.Join(err, ends.Error())
	})
	return ends
}

func (s *Site) await(what string, condition func() error) {
	s.t.Helper()
	await.NoErrorEvery(s.t, time.Second, timeout, what, condition)
}
