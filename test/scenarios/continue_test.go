//go:build kafka

package scenarios

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/copier"
	"tidemark/test/fixture/process"
)

// continuation is a pipeline of applications, and a standby of three nodes with an archive.
type continuation struct {
	t        *testing.T
	random   *rand.Rand
	apps     copier.Pipeline
	nodes    []*process.Node
	bin, dir string
	copies   int
}

// TestApplicationsContinue restores random times at which applications were running, and lets them finish on the result.
// It takes one seed, and one more for every 50 scenarios.
func TestApplicationsContinue(t *testing.T) {
	bin := process.Binary(t, "scenarios")
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		seeds, _ := suite{fixedSeeds: fixedSeeds}.chooseSeeds(t)
		for _, seed := range seeds[:1+len(seeds)/batchSize] {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				c := &continuation{t: t, random: rand.New(rand.NewPCG(seed, 0)), bin: bin, dir: t.TempDir()}
				if seed%2 == 0 {
					c.apps.Options = []kgo.Opt{kgo.MaxVersions(kversion.V3_7_0())} // one epoch for many transactions
				}
				c.run(v)
			})
		}
	})
}

func (c *continuation) run(v cluster.Version) {
	kafka := cluster.Start(c.t, cluster.Options{Version: v})
	c.apps.Seeds = strings.Split(kafka.Bootstrap(), ",")
	for _, topic := range copier.PipelineTopics {
		if _, err := c.admin().CreateTopic(c.t.Context(), 2+c.random.Int32N(3), 1, nil, topic); err != nil {
			c.t.Fatal(err)
		}
	}
	standby := c.start("--node-id", "1")
	c.nodes = []*process.Node{standby, c.start("--node-id", "2", "--join", standby.HTTP),
		c.start("--node-id", "3", "--join", standby.HTTP)}
	standby.Run("mirror", "create", "standby", "--source", c.apps.Seeds[0])
	mirrored := c.work(func() {})
	standby.Run("mirror", "failover", "standby", "--yes")
	c.apps.Seeds = []string{standby.Addr}
	c.restore(mirrored())
	c.restore(mirrored())
	failedOver := c.work(func() {
		for _, n := range c.nodes {
			n.Kill()
		}
	})
	c.rebuild("--at", mirrored())
	c.rebuild("--at", failedOver())
	c.rebuild()
}

func (c *continuation) admin() *kadm.Client {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(c.apps.Seeds...))
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(admin.Close)
	return admin
}

func (c *continuation) start(args ...string) *process.Node {
	n := process.NewNode(c.t, c.bin).SetCommand("serve", args...).Set(archiveSetting(c.dir), "archive.interval.ms=1000",
		`archive.exclude=copy.*`,
		"mirror.history.interval.ms=500", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
		"group.initial.rebalance.delay.ms=0")
	n.StartReady()
	return n
}

// work runs the applications for a while, and calls last before it stops them. It returns a source of times in that period.
func (c *continuation) work(last func()) (randomTime func() string) {
	defer c.apps.Feed(c.t)()
	defer c.apps.Start(c.t)()
	admin := c.admin()
	position := func() (sum int64) {
		offsets, _ := admin.FetchOffsets(c.t.Context(), "exact") // an error shows as no progress
		offsets.Each(func(o kadm.OffsetResponse) { sum += o.At })
		return sum
	}
	advance := func(offsets int64) {
		want := position() + offsets
		await.NoError(c.t, waitLimit, "the applications run", func() error {
			return errorUnless(position() > want, "not at %d", want)
		})
	}
	advance(100)
	running := time.Now().UnixMilli()
	await.NoError(c.t, waitLimit, "the archive has a consistent point", func() error {
		var v struct {
			Reached int64
			Caveats []string
		}
		_, out, _ := c.nodes[0].Command("archive", "verify", strings.TrimPrefix(archiveSetting(c.dir), "archive.url="),
			"-o", "json")
		err := json.Unmarshal([]byte(out), &v)
		return errors.Join(err, errorUnless(v.Reached > running+1000 && len(v.Caveats) == 0, "%s", out))
	})
	from := time.Now()
	advance(700 + c.random.Int64N(300))
	length := time.Since(from)
	last()
	return func() string {
		return from.Add(time.Duration(c.random.Float64() * float64(length))).Format(time.RFC3339Nano)
	}
}

func (c *continuation) restore(at string) {
	c.copies++
	prefix, n := fmt.Sprint("copy", c.copies, "."), c.nodes[c.random.IntN(len(c.nodes))]
	c.judge(n, prefix, n.Run("mirror", "restore", "standby", "--at", at, "--prefix", prefix))
}

func (c *continuation) rebuild(args ...string) {
	n := process.NewNode(c.t, c.bin).SetCommand("serve").Set(archiveSetting(c.dir), "archive.exclude=.*",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0")
	n.StartReady()
	defer n.Kill()
	c.judge(n, "", n.Run(append([]string{"archive", "rebuild"}, args...)...))
}

func (c *continuation) judge(n *process.Node, prefix, printed string) {
	ctx, cancel := context.WithTimeout(c.t.Context(), waitLimit)
	defer cancel()
	inputs, err := copier.Pipeline{Prefix: prefix, Seeds: []string{n.Addr}}.Continue(ctx, c.t)
	if err != nil || inputs < 50 {
		c.t.Errorf("WRONG with %d inputs: %v\nafter:\n%s", inputs, err, printed)
	}
}
