package tokafka

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

// partition returns the node's record of partition 0, or an empty one.
func (b *node) partition(topic string) *meta.PartitionRecord {
	if t, found := b.Image().TopicByName(topic); found {
		if rec, _ := b.Image().Partition(t.ID, 0); rec != nil {
			return rec
		}
	}
	return &meta.PartitionRecord{}
}

func (p *pair) nodes() []*node { return append([]*node{p.here}, p.others...) }

// splitAtLeader waits for a full ISR, and returns the leader. The pair's own node is a follower afterwards.
func (p *pair) splitAtLeader(topic string) (leader *node) {
	p.awaitFullISR(topic)
	all, id := p.nodes(), p.here.partition(topic).Leader
	i := slices.IndexFunc(all, func(n *node) bool { return n.NodeID() == id })
	all[i], all[2] = all[2], all[i]
	p.here, p.others = all[0], all[1:]
	return all[2]
}

func (p *pair) awaitFullISR(topic string) {
	p.t.Helper()
	await(p.t, "all replicas are in sync", func() bool { return len(p.here.partition(topic).ISR) == 3 })
}

// handOver makes a node the leader, and waits until its followers have fetched from it.
func (p *pair) handOver(topic string, to *node) {
	p.t.Helper()
	replicas := []int32{int32(to.NodeID())}
	for _, n := range p.nodes() {
		if n != to {
			replicas = append(replicas, int32(n.NodeID()))
		}
	}
	_, err := p.here.admin.AlterPartitionAssignments(p.t.Context(), kadm.AlterPartitionAssignmentsReq{topic: {0: replicas}})
	check(p.t, err)
	_, err = p.here.admin.ElectLeaders(p.t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}})
	check(p.t, err)
	await(p.t, "the leader has changed", func() bool { return p.here.partition(topic).Leader == to.NodeID() })
	time.Sleep(5 * time.Second)
}

func (p *pair) wantStarts(topic string, want int64) {
	p.t.Helper()
	for _, n := range p.nodes() {
		if start, _ := n.bounds(topic); start != want {
			p.t.Errorf("the log of node %d starts at %d, want %d", n.NodeID(), start, want)
		}
	}
}

func (p *pair) awaitSuccessor(topic string, of *node) {
	p.t.Helper()
	await(p.t, "another node leads", func() bool {
		leader := p.here.partition(topic).Leader
		return leader != of.NodeID() && leader != types.NoBroker
	})
}

func TestANodeThatMissedTheFailoverDeletesNothing(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.produce("orders", "a", "b", "c")
		p.startMirror("orders")
		old := p.splitAtLeader("orders")
		old.cutOff()
		p.awaitSuccessor("orders", old)
		p.failOver()
		p.kafka.deleteRecords("orders", 2)
		time.Sleep(3 * time.Minute)
		p.wantStarts("orders", 0)
		old.store.Cut(false)
		p.awaitFullISR("orders")
		p.handOver("orders", old)
		p.here.wantRecords("orders", "a", "b", "c")
	})
}

// The leader follows a deletion in the last seconds of its lease, and its followers never hear of that.
func TestAReplicaThatLacksOldRecordsCopiesThemBeforeItJoins(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.produce("orders", "a", "b", "c")
		p.startMirror("orders")
		old := p.splitAtLeader("orders")
		old.cutOff()
		heal := p.network.silence(t, old.KafkaAddr())
		p.kafka.deleteRecords("orders", 2)
		await(t, "the leader has followed the deletion", func() bool {
			start, _ := old.bounds("orders")
			return start == 2
		})
		p.network.silence(t, kafkaAddress)
		p.awaitSuccessor("orders", old)
		p.failOver()
		heal()
		old.store.Cut(false)
		p.awaitFullISR("orders")
		p.handOver("orders", old)
		p.wantStarts("orders", 0)
		p.here.wantRecords("orders", "a", "b", "c")
	})
}

func TestANodeWithoutItsLeaseAppliesNoOutdatedCleanup(t *testing.T) {
	often := map[string]string{"log.retention.check.interval.ms": "10000"}
	for name, c := range map[string]struct {
		before     map[string]string
		key, after string
	}{
		"retention":  {map[string]string{"retention.ms": "60000"}, "retention.ms", "-1"},
		"compaction": {map[string]string{"cleanup.policy": "compact", "min.compaction.lag.ms": "60000"}, "cleanup.policy", "delete"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{threeNodes: true, here: often}, func(t *testing.T, p *pair) {
				settings := map[string]*string{"segment.ms": new("1000"), "min.cleanable.dirty.ratio": new("0")}
				for key, value := range c.before {
					settings[key] = &value
				}
				_, err := p.here.admin.CreateTopic(t.Context(), 1, 3, settings, "orders")
				check(t, err)
				for range 3 {
					p.here.produce("orders", "a")
					time.Sleep(2 * time.Second)
				}
				old := p.splitAtLeader("orders")
				old.cutOff()
				p.awaitSuccessor("orders", old)
				changed, err := p.here.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: c.key, Value: &c.after}}, "orders")
				check(t, err)
				check(t, changed[0].Err)
				time.Sleep(2 * time.Minute)
				p.wantStarts("orders", 0)
				old.store.Cut(false)
				p.awaitFullISR("orders")
				p.handOver("orders", old)
				p.here.wantRecords("orders", "a", "a", "a")
			})
		})
	}
}

// startWithEagerRetention creates a topic with one record in each of two segments, and has one follower apply
// retention every second instead of every five minutes. The first record expires after two minutes.
func (p *pair) startWithEagerRetention(topic string) (eager *node) {
	settings := map[string]*string{"retention.ms": new("3600000"), "segment.ms": new("1000")}
	_, err := p.here.admin.CreateTopic(p.t.Context(), 1, 3, settings, topic)
	check(p.t, err)
	old := &kgo.Record{Topic: topic, Timestamp: time.Now().Add(-58 * time.Minute)}
	check(p.t, p.here.client.ProduceSync(p.t.Context(), old).FirstErr())
	time.Sleep(2 * time.Second)
	p.here.produce(topic, "a")
	p.splitAtLeader(topic)
	eager = p.others[0]
	eager.stop()
	eager.set("log.retention.check.interval.ms", "1000")
	eager.start()
	p.awaitFullISR(topic)
	return eager
}

func TestAFollowerDeletesNothingBeforeItsLeader(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.startWithEagerRetention("orders")
		time.Sleep(3 * time.Minute)
		p.wantStarts("orders", 0)
		time.Sleep(3 * time.Minute)
		p.wantStarts("orders", 1)
	})
}

// The leader applies retention in the last seconds of its lease, and its followers never hear of that.
func TestAReplicaThatLacksOnlyExpiredRecordsJoinsWithoutACopy(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		expiry := time.After(2 * time.Minute)
		old := p.startWithEagerRetention("orders")
		p.handOver("orders", old)
		<-expiry
		old.cutOff()
		heal := p.network.silence(t, old.KafkaAddr())
		p.awaitSuccessor("orders", old)
		heal()
		old.store.Cut(false)
		p.awaitFullISR("orders")
		atOld, _ := old.bounds("orders")
		if start, _ := p.here.bounds("orders"); start != 0 || atOld != 1 || old.segmentsIn("/data/vault") > 0 {
			t.Errorf("the old leader starts at %d and another node at %d, want 1 and 0, and an empty vault", atOld, start)
		}
	})
}

func TestAReplacedLeaderRejectsDeleteRecords(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		_, err := p.here.admin.CreateTopic(t.Context(), 1, 3, nil, "orders")
		check(t, err)
		p.here.produce("orders", "a", "b")
		old := p.splitAtLeader("orders")
		old.cutOff()
		p.awaitSuccessor("orders", old)
		time.Sleep(10 * time.Second)
		part, _ := old.PartitionByName("orders", 0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := part.DeleteRecords(ctx, 1); err == nil {
			t.Error("the deletion has succeeded")
		}
		p.wantStarts("orders", 0)
		old.store.Cut(false)
	})
}

// segmentsIn counts the copies of a log's first segment below a directory.
func (b *node) segmentsIn(dir string) (n int) {
	names, _ := b.disk.List(dir) // it may not exist yet
	for _, name := range names {
		info, err := b.disk.Stat(dir + "/" + name)
		switch {
		case err != nil:
		case info.IsDir:
			n += b.segmentsIn(dir + "/" + name)
		case name == log.FileName(0, ".log") && info.Size > 0:
			n++
		}
	}
	return n
}

func TestSavedRecordsDoNotExpireWithoutALease(t *testing.T) {
	for name, c := range map[string]struct {
		dir, setting string
		save         func(*pair)
	}{
		"history":        {"/data/history", "mirror.history.ms", func(p *pair) { p.kafka.deleteRecords("orders", 2) }},
		"set-aside copy": {"/data/history/set-aside", "mirror.kept.retention.ms", func(p *pair) { p.kafka.deleteTopic("orders") }},
		"vault": {"/data/vault", "vault.max.age.ms", func(p *pair) {
			part, _ := p.here.PartitionByName("orders", 0)
			check(p.t, part.Do(p.t.Context(), func(o *partition.Owned) error {
				_, err := o.Log().RaiseLogStart(1, false, log.CutReason{Cause: log.CauseLogStart, Order: log.OrderedByLeader})
				return err
			}))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			here := map[string]string{"log.retention.check.interval.ms": "10000", c.setting: "300000"}
			inBubble(t, layout{here: here}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("others", 1, nil)
				p.kafka.createTopic("orders", 1, map[string]string{"retention.ms": "600000", "segment.ms": "1000"})
				p.kafka.produce("orders", "a", "b")
				time.Sleep(2 * time.Second)
				p.kafka.produce("orders", "c")
				p.startMirror("orders")
				time.Sleep(time.Minute)
				c.save(p)
				await(t, "the records are saved", func() bool { return p.here.segmentsIn(c.dir) > 0 })
				p.here.store.Cut(true)
				time.Sleep(8 * time.Minute)
				if p.here.segmentsIn(c.dir) == 0 {
					t.Fatal("the records have expired")
				}
				p.here.store.Cut(false)
				await(t, "the records expire", func() bool { return p.here.segmentsIn(c.dir) == 0 })
			})
		})
	}
}
