//go:build kafka

package scenarios

import (
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/test/scenarios/twin"
)

const (
	lostPages  = "crash: pages lost"
	supervised = "crash: restarted by a supervisor"

	// defaultTopic has no settings of its own.
	defaultTopic = "t84"
)

// crashAndReturn builds a scenario in which Kafka's three brokers die together.
func (g *generator) crashAndReturn() {
	g.brokerDefaults = map[string]string{"num.partitions": "1", "auto.create.topics.enable": "true"}
	g.threeNodes = g.seed%6 == 0
	g.chooseCrash()
	g.chooseApplications(50)
	g.beginTwin()
	table := g.createTable()
	g.some(1, 3, kafkaWork)
	if g.crash.isSupervised {
		g.crashUnderSupervisor()
		g.loseKafka()
	} else {
		g.crashAndFailOver()
	}
	g.work(2, 5)
	g.runApplications()
	if g.percent(40) && g.busyAndRareKeysIn(table) {
		g.habits.isDistant = g.percent(50)
	}
	g.cleanOnBoth()
	g.compareWithTwin("during the stay on Tidemark")
	if !g.crash.isSupervised {
		g.startKafkaAgain()
	}
	g.returnBy(recommended)
	g.some(1, 2, kafkaWork)
	g.add((*run).awaitCleanCheck, "mirror check passes")
	g.compareWithTwin("at the end")
}

// createTable adds a compacted topic to half of the scenarios, and returns its name. The stay outlasts its segments, and
// sometimes its tombstones.
func (g *generator) createTable() string {
	if g.percent(50) {
		return ""
	}
	name, _ := g.newTopicName() // a scenario begins with fewer than it may have
	spec := topicSpec{partitions: 1, settings: maps.Clone(eagerCleaning)}
	spec.settings["cleanup.policy"] = "compact"
	if g.percent(40) {
		spec.settings["delete.retention.ms"] = shortDeleteRetention
	}
	g.createAs(name, spec)
	g.writeOnBoth(fewRecords(name, 4))
	return name
}

// kafkaWork has nothing whose result depends on how soon each broker learns of a change.
var kafkaWork = append([]choice{{"a group reads", 4, (*generator).groupReads}}, traffic...)

func (g *generator) chooseCrash() {
	g.crash = crash{happens: true, losesPages: g.percent(67), isTruncated: g.percent(60)}
	switch {
	case !g.crash.losesPages:
	case g.percent(20):
		g.crash = crash{happens: true, losesPages: true, isSupervised: true}
	default:
		g.crash.losesTransactions = g.percent(70)
		g.crash.losesOffsets = g.percent(50)
	}
}

func (g *generator) syncKafka() {
	g.add(func(r *run) {
		r.crashing.meet(r.crashing.sync)
		r.twin.firstUnsynced = min(r.twin.firstUnsynced, twin.ID(r.serial+1))
	}, "Kafka's pages reach its disks for the last time")
}

func (g *generator) killKafka() {
	g.add(func(r *run) {
		r.crashing.meet(func() { r.must(r.crashing.kill()) })
		if r.crash.losesPages {
			r.must(r.crashing.losePages(r.name("[tb]*"), r.lossOf))
			r.cover(lostPages)
		}
	}, "the brokers die: %+v", g.crash)
}

// lossOf chooses how much of its unsynced bytes a replica keeps. The replicas of most partitions keep none, or all.
func (r *run) lossOf(partition string, broker int, unsynced int64) (kept int64) {
	name := uint64(crc32.ChecksumIEEE([]byte(partition)))
	switch rand.New(rand.NewPCG(r.seed, name)).IntN(5) {
	case 0:
		return unsynced
	case 1:
		return rand.New(rand.NewPCG(r.seed, name+uint64(broker))).Int64N(unsynced + 1)
	}
	return 0
}

func (g *generator) crashAndFailOver() {
	commit := func() {}
	if g.percent(50) {
		commit = g.beginOverlapping()
	}
	g.syncKafka()
	commit()
	g.some(0, 2, kafkaWork)
	g.cutOffKafka()
	g.writeTail()
	if g.percent(50) {
		g.add(func(r *run) { r.twin.fate = r.twin.allowed.Unmirrored }, "the applications get more input")
		g.nested(g.interruptApplications)
	}
	g.killKafka()
	g.failOver()
}

// beginOverlapping lets several producers write to one partition, and returns the generator of their commits.
func (g *generator) beginOverlapping() (commit func()) {
	topic, producers := g.anyTopic(), []producerID{{java, 5}, {franzGo, 6}, {franzGoV1, 7}}[:g.between(2, 3)]
	if g.extras.IntN(3) > 0 { // most other topics close, and so sync, a segment at almost every write
		topic = defaultTopic
		g.createAs(topic, topicSpec{partitions: 1})
		delete(g.topics, topic)
	}
	sent := map[producerID][]outgoing{}
	g.add(func(r *run) {
		r.twin.firstUnsynced = twin.ID(r.serial + 1)
		for _, id := range producers {
			sent[id] = r.twinRecords(load{topic: topic, count: 2, keys: id.String(), distinct: 2})
			for _, s := range r.bothSites() {
				p := r.producer(s, id)
				r.must(p.begin(), p.send(r.ctx, sent[id]))
			}
		}
	}, "%v begin transactions in %s-0", producers, topic)
	return func() {
		g.add(func(r *run) {
			for _, id := range producers {
				for _, s := range r.bothSites() {
					r.must(r.producer(s, id).end(r.ctx, true))
					r.awaitCompleted(s, id)
				}
				r.noteWritten(sent[id])
			}
		}, "they commit")
	}
}

// startKafkaAgain lets Kafka run once without clients, as the manual asks before a truncation.
func (g *generator) startKafkaAgain() {
	order := g.rand.Uint64()
	g.add(func(r *run) {
		r.startBrokers()
		r.endOpenTransactions(order)
		if r.crash.losesPages {
			r.source.client.LostPages = true
			r.twin.allowed.Crashed(r.viewOfKafka(), false)
		}
	}, "Kafka starts, and its open transactions time out")
	if !g.crash.isTruncated {
		return
	}
	g.add(func(r *run) {
		r.crashing.meet(r.crashing.stop)
		r.crashing.eachBroker(r.truncateBroker)
		r.startBrokers()
	}, "stop Kafka, truncate it and start it")
}

// startBrokers returns once every replica is in sync.
func (r *run) startBrokers() {
	r.crashing.meet(r.crashing.start)
	r.poll("Kafka's replicas are in sync", func() error {
		topics, err := r.source.client.Topics(r.ctx)
		for _, t := range topics {
			for _, p := range t.Partitions {
				if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
					return fmt.Errorf("%s-%d has the leader %d and the ISR %v", *t.Topic, p.Partition, p.Leader, p.ISR)
				}
			}
		}
		return err
	})
}

func (r *run) viewOfKafka() (view twin.View) {
	r.poll("read from Kafka", func() (err error) {
		view, err = r.view(r.source)
		return err
	})
	return view
}

// endOpenTransactions has the coordinators abort them in some order. A timeout writes the same markers, but takes minutes.
func (r *run) endOpenTransactions(order uint64) {
	r.poll("Kafka ends the open transactions", func() error {
		listed, err := r.source.client.Admin().ListTransactions(r.ctx, nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
		open := slices.DeleteFunc(listed.TransactionalIDs(), func(id string) bool { return !strings.HasPrefix(id, r.name("")) })
		if err != nil || len(open) == 0 {
			return err
		}
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID = &open[order%uint64(len(open))]
		req.TransactionTimeoutMillis = int32(transactionTimeout.Milliseconds())
		resp, err := req.RequestWith(r.ctx, r.source.client)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		return errors.Join(err, fmt.Errorf("%q were open", open))
	})
}

// crashUnderSupervisor lets Kafka come back without records that the standby has, before anybody has failed over.
func (g *generator) crashUnderSupervisor() {
	g.syncKafka()
	g.avoid(twin.OnlyPlainLost)
	g.repeat(1, 3, func() { g.recordsOnBoth() })
	g.add((*run).awaitCleanCheck, "mirror check passes")
	g.killKafka()
	g.recovers = true
	g.add(func(r *run) {
		r.source.closeProducers()
		r.startBrokers()
		r.twin.allowed.Crashed(r.viewOfKafka(), true)
		r.cover(supervised)
	}, "a supervisor starts the brokers")
	g.add((*run).recoverLostRecords, "the operator replays the vault")
	g.compareWithTwin("after Kafka's restart")
}

// recoverLostRecords follows the status, which names what the standby has truncated because Kafka had lost it.
func (r *run) recoverLostRecords() {
	r.awaitCleanCheck()
	for last := ""; ; {
		replay := r.advisedReplay()
		if replay == "" {
			return
		}
		r.must(errorUnless(replay != last, "the status still advises %s", replay))
		r.must(r.confirm(strings.Replace(replay, "admin.properties", r.properties(admin), 1)).err())
		last = replay
	}
}

func (r *run) advisedReplay() string {
	var status struct {
		Situation struct {
			Command string
			Causes  []struct{ Fix string }
		}
	}
	r.must(r.get("", &status))
	advice := []string{status.Situation.Command}
	for _, cause := range status.Situation.Causes {
		advice = append(advice, cause.Fix)
	}
	for _, command := range advice {
		if strings.HasPrefix(command, "tidemark vault replay ") {
			return command + " --any-order" // the topics have events
		}
	}
	return ""
}
