//go:build limits && kafka

package limits

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
	"tidemark/test/fixture/slowdisk"
)

// narrowLink takes 25 seconds for a megabyte.
type narrowLink struct{ net.Conn }

func (l narrowLink) Write(b []byte) (written int, err error) {
	for piece := range slices.Chunk(b, 16_000) {
		if written > 0 {
			time.Sleep(400 * time.Millisecond)
		}
		n, err := l.Conn.Write(piece)
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// atOnce runs clients together, and requires all to succeed.
func (c *trio) atOnce(what string, clients int, run func(ctx context.Context, i int) error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Minute)
	defer cancel()
	var running sync.WaitGroup
	var failed atomic.Int32
	began := time.Now()
	for i := range clients {
		running.Go(func() {
			if err := run(ctx, i); err != nil && failed.Add(1) == 1 {
				c.t.Errorf("one of the %s: %v", what, err)
			}
		})
	}
	running.Wait()
	c.t.Logf("%d %s took %.0f s, and %d failed", clients, what, time.Since(began).Seconds(), failed.Load())
}

// produceSlowly has each producer empty a buffer of a megabyte over a narrow link.
func (c *trio) produceSlowly(topic string, producers int) {
	dial, value := c.client().OptValue(kgo.Dialer).(dialFunc), make([]byte, 990_000)
	narrow := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		return narrowLink{conn}, err
	})
	c.atOnce("slow producers", producers, func(ctx context.Context, i int) error {
		cl := c.client(narrow, kgo.RequestTimeoutOverhead(2*time.Minute))
		defer cl.Close()
		return cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: int32(i % 3), Value: value}).FirstErr()
	})
}

// reconnect returns once each client has logged in and has metadata. They stay connected.
func (c *trio) reconnect(clients int) {
	c.atOnce("reconnecting clients", clients, func(ctx context.Context, i int) (err error) {
		broker := c.client(kgo.RequestTimeoutOverhead(30*time.Second), kgo.ConnIdleTimeout(9*time.Minute),
			kgo.DisableClientMetrics()).SeedBrokers()[i%3]
		for pace := time.Tick(time.Second); ; <-pace {
			_, err = broker.Request(ctx, kmsg.NewPtrMetadataRequest())
			if err == nil || ctx.Err() != nil {
				return err
			}
		}
	})
}

func (c *trio) readBacklog(topic string, records int) time.Duration {
	cl := c.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}),
		kgo.FetchMinBytes(1<<20), kgo.FetchMaxWait(500*time.Millisecond))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Minute)
	defer cancel()
	began := time.Now()
	for records > 0 && ctx.Err() == nil {
		records -= cl.PollFetches(ctx).NumRecords()
	}
	if records > 0 {
		c.t.Errorf("%d records of the backlog were not read", records)
	}
	return time.Since(began).Round(time.Millisecond)
}

func securedClient(ca string) []kgo.Opt {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	dialer := &tls.Dialer{Config: &tls.Config{RootCAs: roots, CurvePreferences: []tls.CurveID{tls.X25519}}}
	return []kgo.Opt{kgo.Dialer(dialer.DialContext), kgo.SASL(plain.Auth{User: "app", Pass: "secret"}.AsMechanism())}
}

// startSecuredNodes gives the clients TLS, SASL and ACLs, and each node 2 GiB.
func startSecuredNodes(t *testing.T, ca *authtest.Identity) *trio {
	certificate := ca.Issue("broker", time.Hour, "localhost")
	nodes := site.NewTidemark(t, site.TidemarkOptions{Nodes: 3, ClientHost: "localhost"}).Set(
		"listener.security.protocol.map=CLIENT:SASL_SSL,INTERNAL:PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
		"ssl.keystore.type=PEM", "ssl.keystore.location="+authtest.File(t, certificate.KeyPEM()+certificate.CertPEM()),
		`listener.name.client.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_app="secret";`,
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:app",
		"default.replication.factor=3", "min.insync.replicas=2")
	for _, n := range nodes.Nodes {
		n.CLI = n.Bin
		n.Args = slices.Concat([]string{"-ec", `ulimit -d 2097152; exec "$@"`, "sh", n.Bin}, n.Args)
		n.Bin = "sh"
	}
	c := newTrio(t, slowdisk.Syncs)
	c.opts = securedClient(ca.CertPEM())
	c.start(nodes)
	return c
}

const (
	backlog = 500
	// These variables make the test run only the crowd. In one process, the quiet application would wait for its goroutines.
	crowdBootstrap, crowdCA = "TIDEMARK_CROWD_BOOTSTRAP", "TIDEMARK_CROWD_CA"
)

func runCrowd(c *trio) {
	var crowd sync.WaitGroup
	crowd.Go(func() { c.reconnect(5000) })
	crowd.Go(func() { c.produceSlowly("bulk", 1000) })
	c.t.Logf("the backlog took %v", c.readBacklog("bulk", backlog))
	crowd.Wait()
}

func TestTheFirstMinutesAfterAFailover(t *testing.T) {
	if bootstrap := os.Getenv(crowdBootstrap); bootstrap != "" {
		runCrowd(&trio{t: t, addrs: []string{bootstrap}, opts: securedClient(os.Getenv(crowdCA))})
		return
	}
	ca := authtest.NewCA(t)
	c, kafka := startSecuredNodes(t, ca), cluster.Start(t, cluster.Options{})
	_, err := kclient.Admin(t, kafka.Bootstrap()).CreateTopics(t.Context(), 3, 1, nil, "quiet", "bulk")
	must.NoError(t, err)
	(&trio{t: t, addrs: []string{kafka.Bootstrap()}}).fill("bulk", backlog)
	c.tidemark.Mirror("create", "--source", kafka.Bootstrap())
	c.tidemark.Mirror("wait")
	kafka.KillAll()
	c.tidemark.Mirror("failover", "--yes")

	app := c.startQuietApp("quiet")
	crowd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run", t.Name())
	crowd.Env = append(os.Environ(), crowdBootstrap+"="+c.bootstrap(), crowdCA+"="+ca.CertPEM())
	output, err := crowd.CombinedOutput()
	t.Logf("the crowd:\n%s", output)
	must.NoError(t, err)
	c.expectWithin(2*time.Second, "the longest write and commit", app.longestRound())
	c.expectNoExpiry()
	for _, n := range c.tidemark.Nodes {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
		t.Logf("%s", regexp.MustCompile(`VmHWM.*`).Find(status))
	}

	c.disks[0].Delay(slowdisk.Hang, nil)
	c.awaitNewController()
	c.expectWithin(handoverLimit, "the same with a hung disk", app.longestRound())
	app.finish()
	ends, err := kclient.Admin(t, c.addrs[1], c.opts...).ListEndOffsets(t.Context(), "bulk")
	must.NoError(t, err)
	if bulk := ends["bulk"]; bulk[0].Offset+bulk[1].Offset+bulk[2].Offset != backlog+1000 {
		t.Errorf("the slow producers' topic ends at %v", bulk)
	}
}
