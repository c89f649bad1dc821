//go:build kafka

package clients

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/process"
)

const (
	brokers        = 3
	user, password = "app", "app-secret"
	mirrorName     = "standby"
	// waitLimit bounds each wait. It is not what the table measures.
	waitLimit = time.Minute
	// franz-go's share consumer discards a fetch when it rejoins, and gets those records once their locks
	// expire. The source has shorter locks than the default, and the mirror copies that setting.
	lockDurationKey, lockDurationMs = "group.share.record.lock.duration.ms", "5000"
)

// site is a cluster. Applications use its listener CLIENT, and the test and mirrors use the open one, INTERNAL.
type site struct {
	name string
	// internal and client are where the brokers listen.
	internal, client []string
}

func (s site) connect() []kgo.Opt {
	return []kgo.Opt{kgo.SeedBrokers(s.internal...), kgo.MetadataMinAge(100 * time.Millisecond), kgo.ClientID("test")}
}

func (s site) admin(t *testing.T) *kadm.Client {
	adm, err := kadm.NewOptClient(s.connect()...)
	must(t, err)
	t.Cleanup(adm.Close)
	return adm
}

// security is the SASL_SSL setup of both clusters. A nil one is PLAINTEXT.
type security struct {
	ca, keystore string
}

func newSecurity(t *testing.T) *security {
	ca := authtest.NewCA(t)
	broker := ca.Issue("broker", time.Hour, "localhost")
	return &security{authtest.File(t, ca.CertPEM()), authtest.File(t, broker.KeyPEM()+broker.CertPEM())}
}

// brokerSettings are the same for Kafka and Tidemark.
func (s *security) brokerSettings() map[string]string {
	if s == nil {
		return map[string]string{"listener.security.protocol.map": "CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"}
	}
	return map[string]string{
		"listener.security.protocol.map": "CLIENT:SASL_SSL,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
		"ssl.keystore.type":              "PEM", "ssl.keystore.location": s.keystore,
		"ssl.truststore.type": "PEM", "ssl.truststore.location": s.ca,
		"sasl.enabled.mechanisms": "PLAIN",
		"listener.name.client.plain.sasl.jaas.config": fmt.Sprintf(
			"org.apache.kafka.common.security.plain.PlainLoginModule required user_%s=%q;", user, password),
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":           "User:ANONYMOUS",
	}
}

func (s *security) driverArgs() []string {
	if s == nil {
		return nil
	}
	return []string{s.ca, user, password}
}

// allow grants the applications' user what applications need, and nothing on the cluster.
func (s *security) allow(t *testing.T, at site) {
	if s == nil {
		return
	}
	acls := kadm.NewACLs().Allow("User:"+user).Topics("*").Groups("*").TransactionalIDs("*").
		Operations(kadm.OpRead, kadm.OpWrite, kadm.OpCreate, kadm.OpDescribeConfigs).ResourcePatternType(kadm.ACLPatternLiteral)
	_, err := at.admin(t).CreateACLs(t.Context(), acls)
	must(t, err)
}

// kafka is the source. Clients reach each broker through a link.
type kafka struct {
	site
	*cluster.Cluster
	links []*link
	muted atomic.Bool
}

// startKafka starts three brokers. They advertise the given ports, or else those of their links.
func startKafka(t *testing.T, sec *security, advertised []int) *kafka {
	k := &kafka{site: site{name: "Kafka"}}
	o := cluster.Options{Brokers: brokers, Combined: true, Host: "localhost", Props: sec.brokerSettings(), Advertised: advertised}
	for _, key := range []string{"default.replication.factor", "offsets.topic.replication.factor", "transaction.state.log.replication.factor", "share.coordinator.state.topic.replication.factor"} {
		o.Props[key] = fmt.Sprint(brokers)
	}
	o.Props["broker.session.timeout.ms"], o.Props["log.retention.check.interval.ms"], o.Props["log.cleaner.backoff.ms"] = "30000", "300000", "15000"
	o.Props["share.coordinator.state.topic.num.partitions"] = "3"
	o.Props["group.share.min.record.lock.duration.ms"], o.Props[lockDurationKey] = lockDurationMs, lockDurationMs
	o.Props["controller.quorum.fetch.timeout.ms"] = "20000" // a busy machine causes no elections
	o.Props["transaction.abort.timed.out.transaction.cleanup.interval.ms"] = "1000"
	for range brokers {
		port := ports.Free(t)
		l := startLink(t, &k.muted, fmt.Sprint("127.0.0.1:", port))
		o.Ports, k.links, k.client = append(o.Ports, port), append(k.links, l), append(k.client, l.Addr().String())
		if advertised == nil {
			o.Advertised = append(o.Advertised, l.port())
		}
	}
	k.Cluster = cluster.Start(t, o)
	for id := 1; id <= brokers; id++ {
		k.internal = append(k.internal, fmt.Sprint("127.0.0.1:", k.Node(id).Internal))
	}
	return k
}

// expireTransactions aborts the open transactions, as their timeout would within a minute.
func (k *kafka) expireTransactions(t *testing.T) {
	open, err := k.admin(t).ListTransactions(t.Context(), nil, []string{"Ongoing"})
	must(t, err)
	for id := range open {
		cl, err := kgo.NewClient(append(k.connect(), kgo.TransactionalID(id))...)
		must(t, err)
		_, _, err = cl.ProducerID(t.Context())
		cl.Close()
		must(t, err)
	}
}

// crash kills all brokers, after which their addresses reject connections.
func (k *kafka) crash() {
	for _, l := range k.links {
		_ = l.Close()
	}
	k.KillAll()
}

// freeze leaves the brokers' connections open and unanswered.
func (k *kafka) freeze() {
	for id := 1; id <= brokers; id++ {
		k.Signal(id, syscall.SIGSTOP, false)
	}
}

// tidemark is a cluster of processes. Its addresses are known before it starts.
type tidemark struct {
	site
	t    *testing.T
	http []string
	// advertised are the names of the listener CLIENT.
	advertised []string
}

func newTidemark(t *testing.T, name string, nodes int) *tidemark {
	c := &tidemark{t: t, site: site{name: name}}
	for range nodes {
		port := ports.Free(t)
		c.client, c.advertised = append(c.client, fmt.Sprint("127.0.0.1:", port)), append(c.advertised, fmt.Sprint("localhost:", port))
		c.internal, c.http = append(c.internal, fmt.Sprint("127.0.0.2:", ports.Free(t))), append(c.http, fmt.Sprint("127.0.0.2:", ports.Free(t)))
	}
	return c
}

// start gives the nodes the ids from firstID on. Their logs go to logDir.
func (c *tidemark) start(sec *security, firstID int, logDir string, settings ...string) {
	for key, value := range sec.brokerSettings() {
		settings = append(settings, key+"="+value)
	}
	for i := range c.http {
		args := []string{"serve", "--node-id", fmt.Sprint(firstID + i), "--data-dir", c.t.TempDir(), "--http", c.http[i],
			"--set", "listeners=INTERNAL://" + c.internal[i] + ",CLIENT://" + c.client[i],
			"--set", "advertised.listeners=INTERNAL://" + c.internal[i] + ",CLIENT://" + c.advertised[i],
			"--set", fmt.Sprint("default.replication.factor=", len(c.http))}
		for _, s := range settings {
			args = append(args, "--set", s)
		}
		if i > 0 {
			args = append(args, "--join", c.http[0])
		}
		n := process.NewNode(c.t, process.Binary(c.t, "clients"))
		n.Args, n.Addr, n.HTTP, n.LogFile = args, c.client[i], c.http[i], filepath.Join(logDir, fmt.Sprint(c.name, firstID+i, ".log"))
		n.StartReady()
	}
}

// mirror runs a command on the mirror and returns its output.
func (c *tidemark) mirror(operation string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 2*waitLimit)
	defer cancel()
	args = append([]string{"mirror", operation, mirrorName, "--api", "http://" + c.http[0]}, args...)
	out, err := exec.CommandContext(ctx, process.Binary(c.t, "clients"), args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("tidemark %s: %w\n%s", strings.Join(args, " "), err, out[max(0, len(out)-4000):])
	}
	return string(out), err
}

func (c *tidemark) mustMirror(operation string, args ...string) string {
	c.t.Helper()
	out, err := c.mirror(operation, args...)
	must(c.t, err)
	return out
}
