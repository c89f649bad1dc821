//go:build kafka

package kafka_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestGuestEdges has brokers that crash or are stopped, and other parties that use the guest's partitions or its id.
func TestGuestEdges(t *testing.T) {
	tier.Long(t)
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		c := startSharedKafka(t, cluster.Options{Version: v, Brokers: 3, Racks: []string{"a", "b", "c"}, Props: map[string]string{
			"log.flush.start.offset.checkpoint.interval.ms": "8000", "share.coordinator.state.topic.num.partitions": "1",
		}})
		t.Run("share-group", func(t *testing.T) {
			if v != cluster.V39 {
				newGuestCase(t, c, "mirror.config.sync.ms=500").shareGroupReturns()
			}
		})
		t.Run("producer-ids", func(t *testing.T) { newGuestCase(t, c).manyProducerIDs(5_000_000, 1) })
		t.Run("forgotten-producer", func(t *testing.T) {
			newGuestCase(t, c, "producer.id.expiration.ms=1", "log.retention.check.interval.ms=100").manyProducerIDs(7_000_000, 0)
		})
		t.Run("two-standbys", func(t *testing.T) { newGuestCase(t, c).twoStandbys() })
		t.Run("taken-back", func(t *testing.T) { newGuestCase(t, c).takenBack() })
		t.Run("log-start", func(t *testing.T) { newGuestCase(t, c).logStartComesBack() })
		t.Run("later-log-start", func(t *testing.T) { newGuestCase(t, c).logStartRisesAfterPlan() })
		t.Run("stopped-broker", func(t *testing.T) { newGuestCase(t, c).brokerIsStopped() })
		t.Run("failover-at-once", func(t *testing.T) { newGuestCase(t, c).failOverAtOnce() })
		t.Run("rebuild", func(t *testing.T) { newGuestCase(t, c).rebuildOnRequest() })
		t.Run("wide-gap", func(t *testing.T) { newGuestCase(t, c).wideGap() })
	})
}

// TestGuestDuringUpgrade finalizes an upgrade of Kafka while the guest stays registered.
func TestGuestDuringUpgrade(t *testing.T) {
	tier.Long(t)
	c := startSharedKafka(t, cluster.Options{Version: cluster.V39, Brokers: 1})
	g := newGuestCase(t, c)
	g.diverge([]int32{1})
	guest := g.startCopy()
	c.Upgrade(cluster.Latest, nil)
	eventually(t, time.Minute, "the upgrade is finalized", func() error {
		out, err := c.Tool(g.ctx, "org.apache.kafka.tools.FeatureCommand", "--bootstrap-server", g.kafka,
			"upgrade", "--release-version", string(cluster.Latest))
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	g.put(g.here, 5, "meanwhile")
	g.awaitCopied(1)
	g.cutOver(guest)
	g.requireEqualFiles(g.topic)
}

func (g *guestCase) shareGroupReturns() {
	share := &shareCase{topic: g.topic}
	share.roundTrip = g.roundTrip
	g.seed([]int32{1, 2})
	share.moveStart(g.kafka, g.name, 4)
	g.startMirror()
	g.awaitStart(g.here, g.name, g.topic, 4)
	g.failOver()
	g.put(g.here, 10, "stay")
	share.moveStart(g.here, g.name, 25)
	g.cutOver(g.startCopy())
	g.awaitStart(g.kafka, g.name, g.topic, 25)
}

// oneRecord returns a batch with a key.
func (g *guestCase) oneRecord(o batch.BuilderOptions, value string) []byte {
	b := batch.NewBuilder(o)
	b.Append(types.Millis(time.Now().UnixMilli()), []byte(value), []byte(value))
	raw, err := b.Build()
	must.NoError(g.t, err)
	return raw
}

// manyProducerIDs returns a topic from the stay with a producer id that this Kafka is far from issuing. The standby
// remembers that producer, or none.
func (g *guestCase) manyProducerIDs(id int64, remembered int) {
	g.diverge([]int32{1})
	created, err := g.admin(g.here).CreateTopic(g.ctx, 1, 1, nil, g.name+".new")
	must.NoError(g.t, err)
	g.write(g.here, created.Topic, 0, 1, "stay")
	req, producer := kmsg.NewPtrProduceRequest(), &batch.Producer{ID: types.ProducerID(id)}
	req.Acks, req.Topics = -1, []kmsg.ProduceRequestTopic{{
		Topic: created.Topic, TopicID: created.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{
			Records: g.oneRecord(batch.BuilderOptions{LeaderEpoch: types.NoLeaderEpoch, Producer: producer}, "foreign"),
		}},
	}}
	resp, err := req.RequestWith(g.ctx, client(g.t, g.here).SeedBrokers()[0])
	must.NoError(g.t, err)
	must.NoError(g.t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
	here := g.admin(g.here)
	eventually(g.t, time.Minute, "the standby's producers", func() error {
		described, err := here.DescribeProducers(g.ctx, kadm.TopicsSet{created.Topic: {0: {}}})
		all := slices.DeleteFunc(described.SortedProducers(), func(p kadm.DescribedProducer) bool { return p.ProducerID != id })
		if err == nil && len(all) != remembered {
			err = fmt.Errorf("%+v", all)
		}
		return err
	})
	g.awaitExit(g.startGuest("--dry-run"), 0, fmt.Sprintf("the guest first uses up %d producer ids", id))
	guest := g.startGuest()
	g.awaitLeader(guestBrokerID)
	if issued, _, err := client(g.t, g.kafka).ProducerID(g.ctx); err != nil || issued <= id {
		g.t.Errorf("the topic is offline while Kafka still issues the producer id %d: %v", issued, err)
	}
	g.awaitExit(guest, 0, "")
	issued, _, err := client(g.t, g.kafka).ProducerID(g.ctx)
	if err != nil || issued <= id {
		g.t.Errorf("Kafka issues the producer id %d: %v", issued, err)
	}
}

// otherStandby has failed over another topic of the same Kafka, and returns the id of its plan.
func (g *guestCase) otherStandby(suffix string) (other *guestCase, plan string) {
	other = newGuestCase(g.t.(*testing.T), g.cluster)
	other.name += suffix
	other.topic = other.name + ".orders"
	other.diverge([]int32{2, 1})
	var preview status.ReturnPlan
	must.NoError(g.t, json.Unmarshal([]byte(other.mirror("return", append(other.flags, "--dry-run", "-o", "json")...)), &preview))
	return other, preview.Plan
}

func (g *guestCase) twoStandbys() {
	g.diverge([]int32{1, 2})
	second, secondPlan := g.otherStandby("-b")
	third, thirdPlan := g.otherStandby("-c")
	guest := g.startCopy()
	before := g.awaitLeader(guestBrokerID)

	waiting := second.startGuest("--plan", secondPlan)
	second.awaitReturn("its guest waits", func(st status.ReturnStatus) bool { return strings.Contains(st.Waiting, "another guest") })
	waiting.End(syscall.SIGINT)
	second.mirror("return", "--abort", "--yes")
	if after := g.awaitPartition("it exists", func(partitionAtKafka) bool { return true }); after.LeaderEpoch != before.LeaderEpoch {
		g.t.Fatalf("the other abort has changed %+v to %+v", before, after)
	}

	guest.End(syscall.SIGINT)
	second.awaitExit(second.startGuest("--dry-run"), 1, "the guest of another return has taken "+g.topic)
	third.awaitExit(third.startGuest("--plan", thirdPlan), 1, "the guest of another return has taken "+g.topic)
	third.mirror("return", "--abort", "--yes")
	g.requireOffline()
	third.requireCount("tail", 7)

	g.follow()
	g.requireEqualFiles(g.topic)
	g.awaitRestored(1, 2)
}

// takenBack loses the standby during the copy, and takes the manual's steps at Kafka before it starts again.
func (g *guestCase) takenBack() {
	g.diverge([]int32{2, 1}, twoInSync)
	guest := g.startCopy()
	g.nodes[0].kill()
	g.kill(guest)
	g.unregisterGuest()
	g.elect(uncleanElection)
	g.assign(2, 1)
	g.elect(preferredElection)
	g.awaitRestored(2, 1)
	const changed = "unclean.leader.election.enable=true" // an abort would remove it
	results, err := g.admin(g.kafka).AlterTopicConfigs(g.ctx, []kadm.AlterConfig{
		{Name: "min.insync.replicas", Value: new("2")}, {Name: "unclean.leader.election.enable", Value: new("true")},
	}, g.topic)
	must.NoError(g.t, err)
	must.NoError(g.t, results[0].Err)
	g.put(g.kafka, 5, "live")

	g.nodes[0].start()
	g.nodes[0].waitReady()
	g.awaitReturn("the return halts", func(st status.ReturnStatus) bool {
		return st.HaltCode == meta.HaltInterference && strings.Contains(st.Halted, "two primaries")
	})
	g.requireSettings(g.topic, twoInSync, changed)
	g.expect(1, "two primaries", "mirror", "return", "standby", "--abort", "--yes")
	g.expect(0, "two primaries", "mirror", "return", "standby", "--abort", "--force", "--yes")
	g.requireSettings(g.topic, twoInSync, changed)
	g.requireCount("live", 5)
	eventually(g.t, time.Minute, "the status reports Kafka's own records", func() error {
		if out := g.mirror("status"); !strings.Contains(out, "SPLIT_BRAIN") {
			return errors.New(out)
		}
		return nil
	})
}

// failOverAtOnce does not wait for the mirror's first fetch of a kept log and of one that has got Kafka's topic id.
func (g *guestCase) failOverAtOnce() {
	g.diverge([]int32{1, 2})
	created := g.name + ".new"
	_, err := g.admin(g.here).CreateTopic(g.ctx, 3, 1, nil, created)
	must.NoError(g.t, err)
	g.write(g.here, created, 2, 5, "stay")
	guest := g.startGuest()
	await.NoErrorEvery(g.t, time.Millisecond, 2*time.Minute, "the return is done", func() error {
		if guest.Running() && !strings.Contains(guest.Output(), "done:") {
			return errors.New(guest.LastLine())
		}
		return nil
	})
	g.mirror("failover", "--yes")
	if got := g.read(g.here, created); len(got) == 0 {
		g.t.Errorf("%s is empty", created)
	}
}

// logStartRisesAfterPlan lowers a log start that the plan does not have, so the return must first store it.
func (g *guestCase) logStartRisesAfterPlan() {
	g.diverge([]int32{2, 1})
	guest, release := g.startWithoutOrders()
	g.awaitReturn("the tail is saved", func(st status.ReturnStatus) bool { return st.Phase == meta.ReturnPreparing })
	deleted, err := g.admin(g.kafka).DeleteRecords(g.ctx, kadm.Offsets{g.topic: {0: {Topic: g.topic, At: 25}}})
	must.NoError(g.t, err, deleted.Error())
	release()
	g.awaitExit(guest, 0, "checkpoint its lower log start")
	g.awaitRestored(2, 1)
	g.requireCount("stay", 30)
}

// rebuildOnRequest also repeats the flag when it resumes the return.
func (g *guestCase) rebuildOnRequest() {
	g.diverge([]int32{1, 2})
	g.awaitExit(g.startGuest("--append", g.topic), 2, "--dry-run")
	g.awaitExit(g.startGuest("--rebuild", g.topic, "--dry-run"), 0, "EMPTIES at Kafka and copies in full: "+g.topic)
	g.cutOver(g.startCopy("--rebuild", g.topic), "--rebuild", g.topic)
	g.requireEqualFiles(g.topic)
	g.requireCount("mirrored", 20)
}

// logStartComesBack crashes the preferred leader between a truncation below its log start and its next checkpoint.
func (g *guestCase) logStartComesBack() {
	g.diverge([]int32{2, 1})
	deleted, err := g.admin(g.kafka).DeleteRecords(g.ctx, kadm.Offsets{g.topic: {0: {Topic: g.topic, At: 25}}})
	must.NoError(g.t, err, deleted.Error())
	checkpoint, oldStart := filepath.Join(g.cluster.Node(2).DataDir(), "log-start-offset-checkpoint"), []byte(g.topic+" 0 25")
	var stale []byte
	eventually(g.t, time.Minute, "the log start is checkpointed", func() (err error) {
		stale, err = os.ReadFile(checkpoint)
		if !bytes.Contains(stale, oldStart) {
			return cmp.Or(err, errors.New(string(stale)))
		}
		return nil
	})
	guest := g.startGuest("--copy-only", "--no-deliver")
	await.NoErrorEvery(g.t, 10*time.Millisecond, time.Minute, "the replica follows", func() error {
		if content, _ := segments(g.cluster.Node(2).DataDir(), g.topic, 0); !bytes.Contains(content, []byte("stay")) {
			return errors.New(guest.LastLine())
		}
		return nil
	})
	g.cluster.Kill(2)
	must.NoError(g.t, os.WriteFile(checkpoint, stale, 0o644)) // on a slow machine, the next one may have been written
	g.cluster.Restart(2)
	g.awaitBroker(2, true)
	guest.End(syscall.SIGINT)
	g.awaitExit(g.startGuest("--no-deliver"), 3, "") // the purged part of the tail is lost
	if now, err := os.ReadFile(checkpoint); err != nil || bytes.Contains(now, oldStart) {
		g.t.Errorf("a crash after the return would bring the old log start back: %s, %v", now, err)
	}
	g.awaitRestored(2, 1)
	g.requireCount("stay", 30)
}

// awaitReplicas waits until each partition of a topic has a number of replicas, all in the ISR, on brokers up to an id.
func (g *guestCase) awaitReplicas(topic string, count int, highest int32) {
	g.t.Helper()
	eventually(g.t, time.Minute, fmt.Sprintf("%s has %d replicas", topic, count), func() error {
		md, err := g.metadata(topic)
		if err != nil || len(md.Topics[0].Partitions) == 0 {
			return cmp.Or(err, error(kerr.UnknownTopicOrPartition))
		}
		for _, p := range md.Topics[0].Partitions {
			if len(p.Replicas) != count || len(p.ISR) != count || slices.Max(p.Replicas) > highest {
				return fmt.Errorf("%+v", p)
			}
		}
		return nil
	})
}

// brokerIsStopped has Kafka place new partitions on the guest and on broker 3, which is down until the return has ended.
func (g *guestCase) brokerIsStopped() {
	g.create(g.otherTopic("old"), 1, []int32{1, 3})
	g.diverge([]int32{1, 2})
	created := g.name + ".created"
	_, err := g.admin(g.here).CreateTopic(g.ctx, 12, 1, nil, created)
	must.NoError(g.t, err)
	g.write(g.here, created, 5, 5, "stay")
	g.cluster.Stop(3)
	g.t.Cleanup(g.cluster.RestartStopped)
	g.awaitBroker(3, false)
	g.awaitExit(g.startGuest("--dry-run", "--replication-factor", "3"), 1, "Start more of Kafka's brokers")

	guest := g.startCopy("--replication-factor", "2")
	two, three, four := g.otherTopic(2), g.otherTopic(3), g.otherTopic(4)
	g.create(four, 1, []int32{guestBrokerID, 3, 1, 2}) // no broker can take the guest's place, and the next replica is stopped
	createTopic(g.ctx, g.t, client(g.t, g.kafka), two, 9, 2)
	createTopic(g.ctx, g.t, client(g.t, g.kafka), three, 9, 3)
	eventually(g.t, time.Minute, "Kafka's own brokers lead the other topics", func() error {
		md, err := g.metadata(two, three, four)
		if err != nil {
			return err
		}
		for _, p := range slices.Concat(md.Topics[0].Partitions, md.Topics[1].Partitions, md.Topics[2].Partitions) {
			if p.Leader < 1 || p.Leader > 2 {
				return fmt.Errorf("%+v", p)
			}
		}
		return nil
	})
	_, err = g.admin(g.kafka).DeleteTopic(g.ctx, four)
	must.NoError(g.t, err)
	g.cutOver(guest, "--replication-factor", "2")
	g.awaitReplicas(created, 2, 2)
	g.cluster.Restart(3)
	g.awaitReplicas(two, 2, 3)
	g.awaitReplicas(three, 3, 3)
	g.requireEqualFiles(g.topic)
}

// wideGap rewrites a compacted log whose records are further apart than the offsets of one segment can be.
func (g *guestCase) wideGap() {
	const far = 3_000_000_000
	g.awaitBroker(3, true)
	g.seed([]int32{3}, "cleanup.policy=compact")
	g.cluster.Stop(3)
	segment := filepath.Join(g.cluster.Node(3).DataDir(), g.topic+"-0", fmt.Sprintf("%020d.log", far))
	must.NoError(g.t, os.WriteFile(segment, g.oneRecord(batch.BuilderOptions{BaseOffset: far}, "far"), 0o644))
	g.cluster.Restart(3)
	g.awaitLeader(3)
	g.startMirror()
	g.failOver()
	g.put(g.kafka, 7, "tail")
	g.put(g.here, 3, "stay")
	g.follow("--no-deliver")
	g.requireCount("far", 1)
	g.requireCount("stay", 3)
}
