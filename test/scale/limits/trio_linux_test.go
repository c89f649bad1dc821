//go:build limits && kafka

package limits

import (
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/site"
	"tidemark/test/fixture/slowdisk"
)

// trio is three nodes or three Kafka brokers, with the ids 1 to 3 and disks that can stall.
type trio struct {
	t     *testing.T
	addrs []string
	opts  []kgo.Opt
	disks []*slowdisk.Disk
	// One of these is nil.
	tidemark *site.Tidemark
	kafka    *site.Kafka
}

func newTrio(t *testing.T, calls slowdisk.Calls) *trio {
	return &trio{t: t, disks: []*slowdisk.Disk{slowdisk.New(t, calls), slowdisk.New(t, calls), slowdisk.New(t, calls)}}
}

func startNodes(t *testing.T, calls slowdisk.Calls) *trio {
	c := newTrio(t, calls)
	c.start(site.NewTidemark(t, site.TidemarkOptions{Nodes: 3}).
		Set("offsets.topic.num.partitions=5", "transaction.state.log.num.partitions=5", "log.retention.check.interval.ms=500"))
	return c
}

func (c *trio) start(nodes *site.Tidemark) {
	c.tidemark = nodes
	c.addrs = nodes.Advertised
	for i, n := range nodes.Nodes {
		n.Launch = c.disks[i].Launch
	}
	nodes.Start()
	c.awaitWhole()
}

func (c *trio) awaitWhole() {
	c.t.Helper()
	for _, n := range c.tidemark.Nodes {
		c.await("each node is in sync", func() error { return n.Probe("/insyncz") })
	}
}

func startBrokers(t *testing.T) *trio {
	c := newTrio(t, slowdisk.Syncs)
	c.kafka = site.StartKafka(t, site.KafkaOptions{Options: cluster.Options{
		Brokers: 3, Combined: true, JVM: []string{"-Xmx1G", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"},
		Props: map[string]string{
			"offsets.topic.replication.factor": "3", "broker.session.timeout.ms": "9000", "broker.heartbeat.interval.ms": "2000",
		},
		At: func(id int) cluster.Place {
			return cluster.Place{Host: "127.0.0.1", Start: c.disks[id-1].Launch, Dial: new(net.Dialer).DialContext}
		},
	}})
	c.addrs = c.kafka.Client
	return c
}

func (c *trio) bootstrap() string { return strings.Join(c.addrs, ",") }

// client has Java's timeout for writes, so that it does not leave a stuck broker sooner.
func (c *trio) client(opts ...kgo.Opt) *kgo.Client {
	own := []kgo.Opt{kclient.Partitioned(), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProduceRequestTimeout(30 * time.Second)}
	return kclient.New(c.t, c.bootstrap(), slices.Concat(own, c.opts, opts)...)
}

func (c *trio) await(what string, check func() error) {
	c.t.Helper()
	await.NoErrorEvery(c.t, 250*time.Millisecond, time.Minute, what, check)
}

// createTopic gives each broker one partition to lead.
func (c *trio) createTopic(name string, settings ...string) {
	configs := map[string]*string{"min.insync.replicas": new("2")}
	for _, setting := range settings {
		key, value, _ := strings.Cut(setting, "=")
		configs[key] = &value
	}
	adm := kadm.NewClient(c.client())
	c.await("the topic is created", func() error {
		_, err := adm.CreateTopic(c.t.Context(), 3, 3, configs, name)
		return err
	})
}

// fill writes half a megabyte to the first partition, so many times.
func (c *trio) fill(topic string, records int) {
	cl, value := c.client(), make([]byte, 550_000)
	for range records {
		must.NoError(c.t, cl.ProduceSync(c.t.Context(), &kgo.Record{Topic: topic, Value: value}).FirstErr())
	}
}

// expectWithin applies a limit to Tidemark. Kafka's time is only shown.
func (c *trio) expectWithin(limit time.Duration, what string, took time.Duration) {
	c.t.Helper()
	c.t.Logf("%s: %v", what, took)
	if took > limit && c.tidemark != nil {
		c.t.Errorf("that is over %v", limit)
	}
}
