//go:build kafka

package kafka_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tidemark/internal/operator/convert"
	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// conversion is a Tidemark cluster that becomes Kafka at the same addresses.
type conversion struct {
	// accepted are flags for every conversion.
	accepted []string
	t        testing.TB
	ctx      context.Context
	nodes    []*node
	// access is what a super user's client needs, and transport the same without the user.
	access, transport []kgo.Opt
	ports             string
}

// newConversion starts a cluster. A secured one has TLS, SCRAM and ACLs on its only listener.
func newConversion(t testing.TB, nodes int, secured bool, settings ...string) *conversion {
	c := &conversion{t: t, ctx: testContext(t, 20*time.Minute)}
	settings = append([]string{
		"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "group.initial.rebalance.delay.ms=0",
		"log.cleaner.backoff.ms=300", "mirror.metadata.refresh.ms=500", "mirror.group.sync.ms=300",
	}, settings...)
	if secured {
		ca := authtest.NewCA(t)
		id := ca.Issue("node", time.Hour, "127.0.0.1")
		settings = append(settings, "listeners=SASL_SSL://127.0.0.1:0", "authorizer=acl", "super.users=User:admin",
			"ssl.keystore.location="+authtest.File(t, id.CertPEM()), "ssl.key.location="+authtest.File(t, id.KeyPEM()),
			"ssl.truststore.location="+authtest.File(t, ca.CertPEM()),
			`sasl.jaas.config=ScramLoginModule required username="admin" password="sécret\\";`)
		c.transport = []kgo.Opt{kgo.DialTLSConfig(tlsOf(t, ca.CertPEM(), "127.0.0.1"))}
		c.access = c.as("admin", `sécret\`)
	}
	var free []string
	for id := 1; id <= nodes; id++ {
		n := newNode(t, "serve", "--node-id", fmt.Sprint(id))
		n.Set(settings...)
		if id > 1 {
			n.Args = append(n.Args, "--join", c.nodes[0].HTTP)
		}
		n.StartReady()
		c.nodes = append(c.nodes, n)
		for range 3 {
			free = append(free, fmt.Sprint(ports.Free(t)))
		}
	}
	c.ports = strings.Join(free, ",")
	return c
}

func (c *conversion) as(user, password string) []kgo.Opt {
	return append(slices.Clone(c.transport), kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
}

func (c *conversion) bootstrap() string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, n.Addr)
	}
	return strings.Join(all, ",")
}

// client keeps retrying while the cluster is down.
func (c *conversion) client(opts ...kgo.Opt) *kgo.Client {
	patient := []kgo.Opt{
		kclient.Partitioned(), kgo.RequestRetries(10_000), kgo.RetryTimeout(10 * time.Minute),
		kgo.RetryBackoffFn(func(int) time.Duration { return 200 * time.Millisecond }),
	}
	return client(c.t, c.bootstrap(), slices.Concat(patient, c.access, opts)...)
}

func (c *conversion) write(cl *kgo.Client, topic string, partition int32, count int) {
	c.t.Helper()
	var records []*kgo.Record
	for i := range count {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Key: fmt.Append(nil, i%5),
			Value: fmt.Append(nil, i)})
	}
	must.NoError(c.t, cl.ProduceSync(c.ctx, records...).FirstErr())
}

func (c *conversion) commit(cl *kgo.Client, group, topic string, at int64) {
	c.t.Helper()
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, At: at, LeaderEpoch: -1, Metadata: "kept"})
	eventually(c.t, 0, "the commit of "+group, func() error {
		return kadm.NewClient(cl).CommitAllOffsets(c.ctx, group,
			offsets)
	})
}

func (c *conversion) awaitOffset(cl *kgo.Client, group, topic string, want int64) {
	c.t.Helper()
	eventually(c.t, 0, fmt.Sprintf("%s is at %d", group, want), func() error {
		offsets, err := kadm.NewClient(cl).FetchOffsets(c.ctx, group)
		if o, _ := offsets.Lookup(topic, 0); o.At != want {
			return fmt.Errorf("it is at %d: %v", o.At, err)
		}
		return nil
	})
}

func (c *conversion) arguments(more ...string) []string {
	return append([]string{"kafka", "convert", "--kafka-version", "4.4", "--ports", c.ports, "--yes", "-o", "json"},
		slices.Concat(c.accepted, more)...)
}

func (c *conversion) run(more ...string) []convert.Output {
	c.t.Helper()
	var result convert.Result
	must.NoError(c.t, json.Unmarshal([]byte(c.nodes[0].Run(c.arguments(more...)...)), &result))
	return result.Nodes
}

// convert also waits until the nodes have exited by themselves.
func (c *conversion) convert() []convert.Output {
	c.t.Helper()
	nodes := c.run()
	c.awaitExit()
	return nodes
}

func (c *conversion) awaitExit() {
	c.t.Helper()
	for _, n := range c.nodes {
		await.Within(c.t, leastPatience, "the node exits", func() bool { return !n.Running() })
		if n.ExitCode() != 0 {
			c.t.Fatalf("the node exited with %d: %s", n.ExitCode(), n.LastLine())
		}
	}
}

// startWaiting starts converted nodes as a supervisor would.
func (c *conversion) startWaiting() {
	c.t.Helper()
	for _, n := range c.nodes {
		n.MustStart()
		eventually(c.t, 0, "the node waits", func() error { return n.Probe("/healthz") })
		if n.Ready() == nil {
			c.t.Fatal("a converted node is ready")
		}
	}
}

func (c *conversion) requireFailure(text string, args ...string) {
	c.t.Helper()
	if code, _, said := c.nodes[0].Command(args...); code != 1 || !strings.Contains(said, text) {
		c.t.Fatalf("%v: exit code %d, want 1 and %q:\n%s", args, code, text, said)
	}
}

var kafkaFault = regexp.MustCompile(`(?m)^.*(IllegalState|NullPointer|Error loading|Unexpected exception|uncleanable|` +
	`Found a corrupt|Could not find offset index|stray|Truncating).*$`)

// startKafka fails the test at its end if Kafka has repaired or given up on anything.
func (c *conversion) startKafka(nodes []convert.Output) *cluster.Cluster {
	c.t.Helper()
	kafka := cluster.StartConverted(c.t, nodes)
	c.t.Cleanup(func() {
		for _, n := range nodes {
			text, _ := os.ReadFile(kafka.Node(int(n.NodeID)).Log())
			if fault := kafkaFault.Find(text); fault != nil {
				c.t.Errorf("Kafka %d logged: %s", n.NodeID, fault)
			}
			if c.t.Failed() {
				c.t.Logf("Kafka %d:\n%s", n.NodeID, text[max(0, len(text)-5000):])
			}
		}
	})
	return kafka
}

// records lists what a read_committed consumer gets of topics, without a prefix.
func (c *conversion) records(bootstrap, prefix string, topics ...string) (lines []string, err error) {
	var names []string
	for _, topic := range topics {
		names = append(names, prefix+topic)
	}
	ctx, cancel := context.WithTimeout(c.ctx, 30*time.Second)
	defer cancel()
	records, err := kclient.Read(ctx, bootstrap, kclient.Stable, names, c.access...)
	for _, r := range records {
		lines = append(lines, fmt.Sprintf("%s-%d %09d epoch %d, producer %d, at %d: %s=%s",
			strings.TrimPrefix(r.Topic, prefix), r.Partition,
			r.Offset, r.LeaderEpoch, r.ProducerID, r.Timestamp.UnixMilli(), r.Key, r.Value))
	}
	slices.Sort(lines)
	return lines, err
}

// describe lists all that must be the same after the conversion.
func (c *conversion) describe(topics ...string) (lines []string, err error) {
	cl := c.client()
	defer cl.Close()
	adm := kadm.NewClient(cl)
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	metadata, err := adm.Metadata(c.ctx, topics...)
	add("cluster %s", metadata.Cluster)
	metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
		add("%s-%d %s on %v, %d in sync, %v", p.Topic, p.Partition, metadata.Topics[p.Topic].ID, p.Replicas, len(p.ISR),
			p.Err)
	})
	configs, configsErr := adm.DescribeTopicConfigs(c.ctx, topics...)
	for _, topic := range configs {
		for _, setting := range topic.Configs {
			if setting.Source == kmsg.ConfigSourceDynamicTopicConfig || setting.Key == "retention.ms" {
				add("%s %s=%s", topic.Name, setting.Key, setting.MaybeValue())
			}
		}
	}
	starts, startsErr := adm.ListStartOffsets(c.ctx, topics...)
	starts.Each(func(o kadm.ListedOffset) { add("%s-%d starts at %d, %v", o.Topic, o.Partition, o.Offset, o.Err) })
	quotas, quotasErr := adm.DescribeClientQuotas(c.ctx, false, nil)
	for _, q := range quotas {
		add("quota %v %v", q.Entity, q.Values)
	}
	users, usersErr := adm.DescribeUserSCRAMs(c.ctx)
	for _, u := range users {
		add("user %s, %d credentials", u.User, len(u.CredInfos))
	}
	var aclsErr error
	if c.access != nil {
		var acls kadm.DescribeACLsResults
		acls, aclsErr = adm.DescribeACLs(c.ctx, kadm.NewACLs().AnyResource().Allow().AllowHosts().Deny().DenyHosts().
			ResourcePatternType(kadm.ACLPatternAny).Operations(kadm.OpAny))
		for _, result := range acls {
			for _, a := range result.Described {
				add("%+v", a)
			}
		}
	}
	slices.Sort(lines)
	records, recordsErr := c.records(c.bootstrap(), "", topics...)
	return append(lines, records...), errors.Join(err, configsErr, startsErr, quotasErr, usersErr, aclsErr, recordsErr)
}

func (c *conversion) must(lines []string, err error) []string {
	c.t.Helper()
	must.NoError(c.t, err)
	return lines
}

func (c *conversion) awaitEqual(want []string, read func() ([]string, error)) {
	c.t.Helper()
	await.NoErrorEvery(c.t, time.Second, leastPatience, "the same as before", func() error {
		got, err := read()
		if diff := cmp.Diff(want, got); err == nil && diff != "" {
			return fmt.Errorf("%.3000s", diff)
		}
		return err
	})
}

// hashes has the digests of the files in the partition directories of Tidemark whose names begin with a prefix.
func (c *conversion) hashes(prefix string) map[string][32]byte {
	all := map[string][32]byte{}
	for _, n := range c.nodes {
		files, err := filepath.Glob(filepath.Join(n.Dir, prefix+"*-[0-9]*", "0*"))
		must.NoError(c.t, err)
		for _, name := range files {
			content, err := os.ReadFile(name)
			if !errors.Is(err, fs.ErrNotExist) {
				must.NoError(c.t, err)
				all[name] = sha256.Sum256(content)
			}
		}
	}
	if len(all) == 0 {
		c.t.Fatal("no files to compare")
	}
	return all
}

func (c *conversion) requireUnchanged(prefix string, before map[string][32]byte) {
	c.t.Helper()
	after := c.hashes(prefix)
	for name, sum := range before {
		if after[name] != sum {
			c.t.Errorf("%s has changed", name)
		}
	}
}

// share lets a new member of a share group receive so many records, and acknowledges them as told.
func (c *conversion) share(cl *kgo.Client, count int, ack func(offset int64) kgo.AckStatus) (received []string) {
	c.t.Helper()
	for _, r := range kclient.Poll(c.ctx, c.t, cl, count) {
		received = append(received, fmt.Sprintf("%d#%d", r.Offset, r.DeliveryCount()))
		r.Ack(ack(r.Offset))
	}
	must.NoError(c.t, cl.FlushAcks(c.ctx))
	cl.Close()
	return received
}

func acceptAll(int64) kgo.AckStatus { return kgo.AckAccept }
