//go:build kafka

package kafka_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/copier"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/streams"
)

// sourceKill is one failover of two exactly-once applications under load.
type sourceKill struct {
	version cluster.Version
	nodes   int
	// limit is "throttle" (the mirror's), "quota" (the source's) or "unlimited".
	limit string
	// restart kills and restarts a standby node before the source dies.
	restart bool
	// purge pauses the mirror until Streams has purged records that were never mirrored.
	purge bool
}

const (
	wordsPerSecond = 300
	// limitedRate is about two thirds of what the applications write, in bytes a second.
	limitedRate = 450_000
)

func TestExactlyOnceAcrossFailover(t *testing.T) {
	sourceKill{version: cluster.Latest, nodes: 1, limit: "throttle"}.run(t)
}

// TestExactlyOnceMatrix kills Kafka under exactly-once applications. Every eight kills cover both versions and
// both cluster sizes, with and without a limit.
func TestExactlyOnceMatrix(t *testing.T) {
	tier.Long(t)
	kills, err := strconv.Atoi(cmp.Or(os.Getenv("TIDEMARK_SOURCE_KILLS"), "20"))
	must.NoError(t, err)
	for i := range kills {
		k := sourceKill{version: []cluster.Version{cluster.V39, cluster.Latest}[i%2], nodes: 3 - i/2%2*2, restart: i >= 12,
			limit: []string{"throttle", "unlimited", "quota", "unlimited", "throttle"}[i/4%5]}
		t.Run(fmt.Sprintf("%02d-kafka%s-nodes%d-%s-restart=%t", i+1, k.version, k.nodes, k.limit, k.restart), k.run)
	}
	t.Run("purge", sourceKill{version: cluster.V39, nodes: 1, limit: "unlimited", purge: true}.run)
}

func (k sourceKill) run(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	count := streams.Count{ID: "count", Input: "words", Output: "counts"}
	copies := copier.Copier{Group: "copier", Input: "words", Output: "copies", PerTransaction: 100, ValueBytes: 2000}
	kafka := cluster.Start(t, cluster.Options{Version: k.version, Props: map[string]string{"broker.session.timeout.ms": "60000", "quota.window.num": "3"}})
	cl := client(t, kafka.Bootstrap())
	for _, topic := range []string{"words", "counts", "copies"} {
		createTopic(ctx, t, cl, topic, 3, 1)
	}
	// A mirror that is always behind the purges has no consistent point.
	purgeMs := "9000000000000"
	if k.purge {
		purgeMs = "30000"
	}
	killCount := count.Start(t, kafka.Bootstrap(), "repartition.purge.interval.ms="+purgeMs)
	nodes := k.startStandby(t, kafka)
	stopCopier := copies.Start(t, []string{kafka.Bootstrap()})
	awaitMirrored(t, nodes[0], 0, "count-counts-changelog", "count-words-repartition")
	stopFeed := streams.FeedWords(t, kafka.Bootstrap(), "words", wordsPerSecond)
	awaitMirrored(t, nodes[0], 100, "counts")
	if k.purge {
		pauseAcrossPurge(ctx, t, nodes[0], kafka.Bootstrap(), "count-words-repartition")
	}
	// Once the copier's output is mirrored this far, a point must have work of both applications.
	target := totalEnd(ctx, t, kafka.Bootstrap(), "copies") + 4*wordsPerSecond
	awaitMirrored(t, nodes[0], target, "copies")
	if k.restart {
		nodes[0].kill()
		nodes[0].start()
		nodes[0].waitReady()
		awaitMirrored(t, nodes[0], totalEnd(ctx, t, kafka.Bootstrap(), "copies")+2*wordsPerSecond, "copies")
	}
	atSource := committedTotal(ctx, t, kafka.Bootstrap(), copies.Group)
	kafka.KillAll()
	killCount()
	stopCopier()
	stopFeed()

	standby := nodes[0].kafka
	mirrored := totalEnd(ctx, t, standby, "copies")
	code, out, said := nodes[0].tidemark("mirror", "failover", "standby", "--yes")
	if code != 0 || !strings.Contains(out, "were set to the consistent point: copier, count.") {
		t.Fatalf("failover: exit %d\n%s\n%s", code, out, said)
	}
	copied, counted := committedTotal(ctx, t, standby, copies.Group), committedTotal(ctx, t, standby, count.ID)
	kept := totalEnd(ctx, t, standby, "copies")
	if kept < target/2 || copied == 0 || counted == 0 {
		t.Errorf("the point keeps %d of %d mirrored offsets of the copier and %d counted records\n%s", kept, mirrored, counted, said)
	}
	count.Start(t, standby)
	copies.Start(t, []string{standby})
	requireCopiedOnce(ctx, t, standby, copies)
	input := count.RequireExact(ctx, t, standby)
	t.Logf("%d input records; the copier resumed at %d (source: %d) with %d of %d mirrored offsets, Streams at %d", input, copied, atSource, kept, mirrored, counted)
}

func (k sourceKill) startStandby(t *testing.T, kafka *cluster.Cluster) (nodes []*node) {
	t.Helper()
	for id := 1; id <= k.nodes; id++ {
		args := []string{"--node-id", fmt.Sprint(id), "--set", "group.initial.rebalance.delay.ms=0",
			"--set", "offsets.topic.num.partitions=5", "--set", "transaction.state.log.num.partitions=5"}
		if id > 1 {
			args = append(args, "--join", nodes[0].http)
		}
		nodes = append(nodes, startNode(t, "serve", args...))
	}
	args := []string{"mirror", "create", "standby", "--source", kafka.Bootstrap(), "-c", "mirror.metadata.refresh.ms=1000"}
	switch k.limit {
	case "throttle":
		args = append(args, "-c", fmt.Sprint("mirror.throttle.bytes.per.second=", limitedRate/k.nodes))
	case "quota":
		kafka.SetFetchQuota("client-id", "tidemark-standby", limitedRate)
	}
	if code, _, said := nodes[0].tidemark(args...); code != 0 {
		t.Fatalf("mirror create: exit %d\n%s", code, said)
	}
	return nodes
}

func pauseAcrossPurge(ctx context.Context, t *testing.T, n *node, source, topic string) {
	t.Helper()
	mirror := func(operation string) {
		if code, _, said := n.tidemark("mirror", operation, "standby"); code != 0 {
			t.Fatalf("mirror %s: exit %d\n%s", operation, code, said)
		}
	}
	mirror("pause")
	mirrored, adm := totalEnd(ctx, t, source, topic), kadm.NewClient(client(t, source))
	eventually(t, time.Minute, "Streams purges "+topic, func() error {
		starts, err := adm.ListStartOffsets(ctx, topic)
		var purged int64
		starts.Each(func(o kadm.ListedOffset) { purged += o.Offset })
		if err == nil && purged <= mirrored {
			err = fmt.Errorf("%d of %d offsets are purged", purged, mirrored)
		}
		return err
	})
	mirror("resume")
}

// awaitMirrored waits until all three partitions of each topic are mirroring, each with a
// third of the offsets.
func awaitMirrored(t *testing.T, n *node, offsets int64, topics ...string) {
	t.Helper()
	eventually(t, 3*time.Minute, fmt.Sprint(topics, " mirrored to ", offsets), func() error {
		time.Sleep(500 * time.Millisecond) // each poll starts a process
		st, err := n.status()
		ready := 0
		for _, p := range st.Partitions {
			if slices.Contains(topics, p.Topic) && p.State == "MIRRORING" && p.End >= offsets/3 {
				ready++
			}
		}
		if err == nil && ready < 3*len(topics) {
			err = fmt.Errorf("%+v", st.Partitions)
		}
		return err
	})
}

func totalEnd(ctx context.Context, t *testing.T, bootstrap, topic string) (sum int64) {
	t.Helper()
	adm := kadm.NewClient(client(t, bootstrap))
	var ends kadm.ListedOffsets
	eventually(t, time.Minute, "end offsets of "+topic, func() (err error) {
		ends, err = adm.ListEndOffsets(ctx, topic)
		return errors.Join(err, ends.Error())
	})
	ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum
}

// committedTotal is how many records of the topic "words" a group has consumed.
func committedTotal(ctx context.Context, t *testing.T, bootstrap, group string) (sum int64) {
	t.Helper()
	offsets, err := kadm.NewClient(client(t, bootstrap)).FetchOffsets(ctx, group)
	must.NoError(t, err)
	for _, o := range offsets["words"] {
		sum += max(o.At, 0)
	}
	return sum
}

func requireCopiedOnce(ctx context.Context, t testing.TB, bootstrap string, c copier.Copier) {
	t.Helper()
	surplus := map[string]int{}
	for _, r := range streams.AwaitProcessed(ctx, t, bootstrap, c.Group, c.Input) {
		surplus[copier.Key(r)]--
	}
	for _, r := range streams.CommittedRecords(ctx, t, bootstrap, c.Output) {
		surplus[string(r.Key)]++
	}
	extra, skipped := 0, 0
	for _, n := range surplus {
		extra, skipped = extra+max(n, 0), skipped+max(-n, 0)
	}
	if extra+skipped > 0 {
		t.Errorf("the copier skipped %d records and has %d outputs too many", skipped, extra)
	}
}
