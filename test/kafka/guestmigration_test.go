//go:build kafka

package kafka_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestGuestMigration moves to a second Kafka and back. The standby never copies its logs again, and the first Kafka only
// truncates its tail, unless records that it still has were deleted meanwhile.
func TestGuestMigration(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		o := cluster.Options{Version: v, Brokers: 1}
		first, second := startSharedKafka(t, o), startSharedKafka(t, o)
		t.Run("back", func(t *testing.T) { newGuestCase(t, first).migrateAndReturn(first, second) })
	})
}

func (g *guestCase) migrateAndReturn(first, second *cluster.Cluster) {
	trimmed, added := g.name+".trimmed", g.name+".added"
	g.create(trimmed, 1, []int32{1})
	g.write(g.kafka, trimmed, 0, 10, "mirrored")
	g.seed([]int32{1})
	g.startMirror()
	g.failOver(trimmed)
	g.put(g.kafka, 12_000, "tail") // only the leader epochs find the start of one this long
	g.put(g.here, 12_000, "stay")
	_, err := g.admin(g.here).CreateTopic(g.ctx, 2, 1, nil, added)
	must.NoError(g.t, err)
	g.write(g.here, added, 1, 5, "stay")
	requireSameFiles := g.watchFiles(g.topic+"-0", added+"-1")

	g.returnTo(second)
	g.awaitExit(g.startGuest(), 0, "12000 records waiting")
	g.put(g.kafka, 5, "second")
	g.awaitStandby(g.kafka, g.topic, added, trimmed)
	g.requireEqualFiles(g.topic, added)
	g.requireKafkasIDs(g.topic, added)

	g.failOver(added, trimmed)
	_, err = g.admin(g.here).CreatePartitions(g.ctx, 1, added)
	must.NoError(g.t, err)
	g.write(g.here, added, 2, 5, "stay")
	deleted, err := g.admin(g.here).DeleteRecords(g.ctx, kadm.Offsets{trimmed: {0: {Topic: trimmed, At: 4}}})
	must.NoError(g.t, err, deleted.Error())
	g.awaitExit(g.startGuest(), 0, "12000 records waiting")
	g.write(g.kafka, added, 2, 5, "second")
	g.failOver(added, trimmed)
	g.put(g.here, 3, "later")

	g.returnTo(first)
	var plan status.ReturnPlan
	must.NoError(g.t, json.Unmarshal([]byte(g.mirror("return", append(g.flags, "--dry-run", "-o", "json")...)), &plan))
	for _, topic := range plan.Topics {
		want := map[string]string{g.topic: meta.ModeTruncate, trimmed: meta.ModeRewrite, added: meta.ModeCreate}[topic.Topic]
		if topic.Mode != want || topic.Topic == g.topic && (topic.Records != 12_008 || topic.Deliver) {
			g.t.Errorf("the plan has %+v, want the mode %s", topic, want)
		}
	}
	g.awaitExit(g.startGuest(), 0, "from a Kafka that was not the mirror's source")
	for value, want := range map[string]int{"mirrored": 20, "tail": 0, "stay": 12_000, "second": 5, "later": 3} {
		g.requireCount(value, want)
	}
	g.put(g.kafka, 5, "home")
	g.awaitStandby(g.kafka, g.topic, added, trimmed)
	g.requireEqualFiles(g.topic, added)
	g.requireKafkasIDs(g.topic, added, trimmed)
	requireSameFiles()
}

// requireKafkasIDs checks the topic ids that clients would find after a failover. Some never accept another.
func (g *guestCase) requireKafkasIDs(topics ...string) {
	atKafka, err := g.admin(g.kafka).ListTopics(g.ctx, topics...)
	here, failed := g.admin(g.here).ListTopics(g.ctx, topics...)
	must.NoError(g.t, err, failed)
	for _, topic := range topics {
		if here[topic].ID != atKafka[topic].ID {
			g.t.Errorf("%s has the id %s here, and %s at Kafka", topic, here[topic].ID, atKafka[topic].ID)
		}
	}
}

// returnTo makes a cluster the target of the next return.
func (g *guestCase) returnTo(c *cluster.Cluster) {
	g.connect(c)
	g.flags = []string{"--broker-config", c.Node(1).PropsFile(), "--to", g.kafka, "--no-fence"}
}

// watchFiles returns a check that the standby has not replaced the first segments of some partitions.
func (g *guestCase) watchFiles(partitions ...string) (check func()) {
	before := map[string]os.FileInfo{}
	for _, partition := range partitions {
		f, err := os.Open(filepath.Join(g.nodes[0].Dir, partition, "00000000000000000000.log"))
		must.NoError(g.t, err)
		g.t.Cleanup(func() { f.Close() }) // while it is open, no other file gets its inode
		before[f.Name()], err = f.Stat()
		must.NoError(g.t, err)
	}
	return func() {
		for name, was := range before {
			if now, err := os.Stat(name); err != nil || !os.SameFile(was, now) {
				g.t.Errorf("the standby has replaced %s: %v", name, err)
			}
		}
	}
}
