//go:build kafka

package kafka_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// TestGuestOthers uses the rest of Kafka while a guest is one of its brokers.
func TestGuestOthers(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		c := startSharedKafka(t, cluster.Options{Version: v, Brokers: 3, Racks: []string{"a", "b", "c"}})
		t.Run("new-topics", func(t *testing.T) { newGuestCase(t, c).besideGuest((*guestCase).createTopics) })
		t.Run("last-moment", func(t *testing.T) { newGuestCase(t, c).createAsGuestLeaves() })
		t.Run("clients", func(t *testing.T) { newGuestCase(t, c).besideGuest((*guestCase).runClients) })
		t.Run("shutdown", func(t *testing.T) { newGuestCase(t, c).besideGuest((*guestCase).restartBroker) })
		t.Run("environment", func(t *testing.T) {
			g := newGuestCase(t, c)
			g.diverge([]int32{1, 2})
			t.Setenv("TIDEMARK_BOOTSTRAP", g.kafka)
			t.Setenv("TIDEMARK_COMMAND_CONFIG", authtest.File(t, "security.protocol=SSL\n"))
			g.awaitExit(g.startGuest("--dry-run"), 0, "TRUNCATES")
		})
		t.Run("zookeeper", func(t *testing.T) {
			g := newGuestCase(t, c)
			g.flags = []string{"--broker-config", authtest.File(t, "broker.id=1\nzookeeper.connect="+ports.Address(t)+"\n")}
			g.awaitExit(g.startGuest("--dry-run"), 2, "uses ZooKeeper, and a guest needs KRaft; return without --broker-config")
		})
	})
}

// besideGuest calls a function with the guest's address during --copy-only, and then finishes the return.
func (g *guestCase) besideGuest(use func(g *guestCase, address string)) {
	g.diverge([]int32{1, 2})
	address := ports.Address(g.t)
	guest := g.startCopy("--guest-address", address)
	use(g, address)
	g.put(g.here, 5, "meanwhile")
	g.awaitCopied(1, 2)
	g.cutOver(guest)
	g.requireEqualFiles(g.topic)
}

// otherTopic returns a name that the mirror does not match. The topic is deleted with the case.
func (g *guestCase) otherTopic(suffix any) string {
	topic, kafka := fmt.Sprint("other.", g.name, ".", suffix), g.admin(g.kafka)
	g.t.Cleanup(func() { _, _ = kafka.DeleteTopic(g.ctx, topic) }) // a case that has failed may not have created it
	return topic
}

// createTopics has so many partitions that Kafka places some on the guest, also as their only replica.
func (g *guestCase) createTopics(string) {
	const partitions = 12
	for replicas := 1; replicas <= 3; replicas++ {
		topic := g.otherTopic(replicas)
		minISR := fmt.Sprint(min(replicas, 2))
		createTopic(g.ctx, g.t, client(g.t, g.kafka), topic, partitions, int16(replicas), "min.insync.replicas", minISR)
		var records []*kgo.Record
		for n := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: topic, Partition: n, Value: []byte("other")})
		}
		ctx, cancel := context.WithTimeout(g.ctx, time.Minute)
		err := kclient.Produce(ctx, g.kafka, records, kgo.RequiredAcks(kgo.AllISRAcks()))
		cancel()
		must.NoError(g.t, err)
		eventually(g.t, time.Minute, "the guest has left "+topic, func() error {
			md, err := g.metadata(topic)
			if err != nil {
				return err
			}
			for _, p := range md.Topics[0].Partitions {
				if len(p.Replicas) != replicas || len(p.ISR) != replicas || slices.Max(p.Replicas) > 3 {
					return fmt.Errorf("%+v", p)
				}
			}
			return nil
		})
		if got := g.read(g.kafka, topic); len(got) != 2*partitions { // one entry for each isolation level
			g.t.Fatalf("%s has %v", topic, got)
		}
	}
}

// createAsGuestLeaves places a partition on a guest that then stops at once, in the middle of its return.
func (g *guestCase) createAsGuestLeaves() {
	g.diverge([]int32{1, 2})
	guest, topic := g.startCopy(), g.otherTopic("late")
	g.create(topic, 1, []int32{int32(types.GuestBroker)})
	guest.End(syscall.SIGINT)
	g.awaitReplicas(topic, 1, 3)
	g.write(g.kafka, topic, 0, 5, "other")
	g.requireOffline()
	g.follow()
	g.requireEqualFiles(g.topic)
}

// runClients bootstraps applications at the guest, which they would otherwise pick only by chance.
func (g *guestCase) runClients(address string) {
	topic := g.otherTopic("clients")
	g.create(topic, 2, []int32{2, 3})
	g.write(address, topic, 0, 10, "other")
	consumer := client(g.t, address, kgo.ConsumerGroup("other"), kgo.ConsumeTopics(topic))
	kclient.Poll(g.ctx, g.t, consumer, 10)
	must.NoError(g.t, consumer.CommitUncommittedOffsets(g.ctx))
	consumer.Close()
	g.transact(address, topic, 6)

	admin := g.admin(address)
	groups, err := admin.ListGroups(g.ctx) // this and the next go to every broker
	must.NoError(g.t, err)
	_, err = admin.DescribeAllLogDirs(g.ctx, nil)
	must.NoError(g.t, err)
	if !slices.Contains(groups.Groups(), "other") {
		g.t.Errorf("the groups are %v", groups.Groups())
	}

	spec := "topic=" + topic + ",count=20,idempotent=true,acks=all"
	for _, result := range javaLoad(g.ctx, g.t, address, spec, spec, spec, spec, spec+",txn=commit,perTxn=5") {
		if result.Acked != 20 || result.Failed != 0 {
			g.t.Errorf("a Java producer reports %+v", result)
		}
	}
	out, err := g.cluster.Tool(g.ctx, "org.apache.kafka.tools.TopicCommand", "--bootstrap-server", address, "--describe", "--topic", topic)
	if err != nil || !strings.Contains(out, "PartitionCount: 2") {
		g.t.Errorf("kafka-topics.sh: %v\n%s", err, out)
	}
}

// restartBroker stops the leader of another topic. Its shutdown waits until every active broker has seen the new leader.
func (g *guestCase) restartBroker(string) {
	topic := g.otherTopic("led")
	g.create(topic, 1, []int32{3, 1})
	g.write(g.kafka, topic, 0, 5, "other")
	pid := g.cluster.Node(3).Pid()
	watchdog := time.AfterFunc(45*time.Second, func() { _ = syscall.Kill(pid, syscall.SIGKILL) })
	g.cluster.Stop(3)
	if !watchdog.Stop() {
		g.t.Error("the controlled shutdown has not finished")
	}
	g.write(g.kafka, topic, 0, 5, "other")
	g.cluster.Restart(3)
	g.awaitBroker(3, true)
}
