package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

var promotions = map[string]func(t *testing.T, standby *side){
	"failover":   func(t *testing.T, standby *side) { failOver(t, standby, false) },
	"consistent": func(t *testing.T, standby *side) { failOver(t, standby, true) },
	"switchover": func(t *testing.T, standby *side) { switchOver(t, standby, "m") },
}

func eachPromotion(t *testing.T, f func(t *testing.T, how string, v2 bool)) {
	for how := range promotions {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			transactionVersions(t, func(t *testing.T, v2 bool) { f(t, how, v2) })
		})
	}
}

func TestAdoptedProducerCannotFinishAnInterruptedTransaction(t *testing.T) {
	t.Parallel()
	eachPromotion(t, func(t *testing.T, how string, v2 bool) {
		a, b, _ := adoptionPair(t, 1)
		writer, committer := startRawProducer(t, a, "writer", v2), startRawProducer(t, a, "committer", v2)
		writer.want("Produce", writer.write(0, "half"), errcode.None)
		committer.writeBoth("open")
		awaitEqual(t, a, b, 2)
		promotions[how](t, b)

		writer.moveTo(b)
		writer.want("the second half", writer.write(1, "half"), writer.abortable())
		writer.want("commit", writer.end(true), writer.abortable())
		committer.moveTo(b)
		committer.want("commit", committer.end(true), committer.abortable())
		for _, p := range []*rawProducer{writer, committer} {
			p.recover()
			p.transact(p.id)
		}
		wantCommitted(t, b, "writer", "committer")
	})
}

func TestRetriedCommitIsAnsweredFromTheMarkers(t *testing.T) {
	t.Parallel()
	eachPromotion(t, func(t *testing.T, how string, v2 bool) {
		a, b, _ := adoptionPair(t, 1)
		p := startRawProducer(t, a, "p", v2)
		p.transact("one")
		p.writeBoth("two")
		p.commitUnheard()
		awaitMarkers(t, a, b)
		awaitStateRead(t, a, b, 1)
		if how == "consistent" {
			awaitCoveredCuts(t, b, 5, 5)
		}
		promotions[how](t, b)
		for id, node := range b.nodes {
			b.nodes[id] = node.Restart(t)
		}

		p.moveTo(b)
		if !v2 && how != "switchover" { // a later transaction could have been lost
			p.want("commit", p.end(true), errcode.InvalidTxnState)
			if e := eventsOfKind(b, "TRANSACTION_IN_DOUBT"); len(e) != 1 || e[0].Mirror != "m" || !strings.Contains(e[0].Message, `"p"`) {
				t.Errorf("events: %+v", e)
			}
			wantCommitted(t, b, "one", "two")
			return
		}
		p.commitUnheard()
		p.want("commit", p.end(true), errcode.None)
		if !v2 {
			p.want("the next transaction", p.write(0, "three"), p.abortable())
			p.want("its commit", p.end(true), p.abortable())
			p.recover()
		}
		p.transact("three")
		wantCommitted(t, b, "one", "two", "three")
	})
}

// The fake source has no __transaction_state. The marker may therefore be that of an earlier transaction,
// followed by one that had only group offsets.
func TestRetriedCommitWithoutTheSourcesStateIsInDoubt(t *testing.T) {
	t.Parallel()
	src, _ := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, backTopic))
	c := txnClient(t, src.ListenAddrs(), "p", kgo.MaxVersions(kversion.V3_9_0()))
	transact(t, c, backTopic, kgo.TryCommit, "one")
	p := &rawProducer{t: t, id: "p"}
	var err error
	if p.producer, p.epoch, err = c.ProducerID(harness.Context(t)); err != nil {
		t.Fatal(err)
	}
	b := startSide(t, "B", 1)
	mirrorOf(t, b.any(), mirrorconfig.Spec{Bootstrap: src.ListenAddrs()})
	awaitEnd(t, b.any(), backTopic, 0, 2)
	if _, err := b.any().Mirrors().Switchover(harness.Context(t), "m", mirrorstatus.SwitchoverRequest{SettleMs: 100}); err != nil {
		t.Fatal(err)
	}
	p.moveTo(b)
	p.want("commit", p.end(true), errcode.InvalidTxnState)
}

// Nothing of the transaction has been copied, but the source has committed it and the mirror still has a topic.
func TestRetriedCommitAfterAFailoverOfOneTopicIsInDoubt(t *testing.T) {
	t.Parallel()
	transactionVersions(t, func(t *testing.T, v2 bool) {
		a, b, _ := adoptionPair(t, 1)
		a.any().CreateTopic(t, "other", 1, nil)
		a.any().Produce(t, "other", 0, "x")
		awaitEnd(t, b.any(), "other", 0, 1)
		p := startRawProducer(t, a, "p", v2)
		pauseMirror(t, b)
		p.writeBoth("one")
		p.commitUnheard()
		if _, err := b.any().Mirrors().Failover(harness.Context(t), "m", []string{"other"}); err != nil {
			t.Fatal(err)
		}
		p.moveTo(b)
		p.want("commit", p.end(true), errcode.InvalidTxnState)
	})
}

func TestCommitThatWasNotMirroredIsRepeated(t *testing.T) {
	t.Parallel()
	transactionVersions(t, func(t *testing.T, v2 bool) {
		a, b, _ := adoptionPair(t, 1)
		p := startRawProducer(t, a, "p", v2)
		p.transact("one")
		p.want("Produce", p.write(0, "two"), errcode.None)
		awaitEqual(t, a, b, 2)
		awaitCoveredCuts(t, b, 4, 3)
		pauseMirror(t, b)
		p.want("Produce", p.write(1, "two"), errcode.None)
		p.commitUnheard()
		failOver(t, b, true)

		p.moveTo(b)
		p.want("commit", p.end(true), p.abortable())
		p.recover()
		p.transact("two")
		wantCommitted(t, b, "one", "two")
	})
}

func TestOlderInstanceStaysFenced(t *testing.T) {
	t.Parallel()
	transactionVersions(t, func(t *testing.T, v2 bool) {
		a, b, cluster := adoptionPair(t, 3)
		old := startRawProducer(t, a, "p", v2)
		old.transact("old")
		awaitMarkers(t, a, b)
		current := startRawProducer(t, a, "p", v2)
		awaitStateRead(t, a, b, 1)
		failOver(t, b, false)

		fenced := func() {
			t.Helper()
			old.moveTo(b)
			old.want("InitProducerId", old.init(), errcode.ProducerFenced)
			old.want("abort", old.end(false), errcode.ProducerFenced)
			if code := old.write(0, "zombie"); code != errcode.ProducerFenced && code != errcode.InvalidProducerEpoch {
				t.Fatalf("the older instance's write: %v", code)
			}
		}
		fenced()
		current.moveTo(b)
		current.want("Produce", current.write(0, "new"), current.abortable())

		coordinator := coordinatorOf(t, cluster, "p")
		cluster.Nodes[coordinator].Stop(t)
		fenced()
		cluster.Restart(t, coordinator)
		current.moveTo(b)
		current.recover()
		current.transact("new")
		fenced()
		wantCommitted(t, b, "old", "new")
	})
}

// The start of the newer instance is in the lost tail, so the older one is adopted first.
func TestUnmirroredInstanceReplacesTheAdoptedOne(t *testing.T) {
	t.Parallel()
	transactionVersions(t, func(t *testing.T, v2 bool) {
		a, b, _ := adoptionPair(t, 1)
		old := startRawProducer(t, a, "p", v2)
		awaitStateRead(t, a, b, 1)
		failOver(t, b, false)
		old.moveTo(b)
		old.recover()
		old.writeBoth("old")

		current := startRawProducer(t, a, "p", v2)
		current.moveTo(b)
		current.recover()
		if code := old.end(true); code == errcode.None {
			t.Fatal("the older instance committed")
		}
		old.want("InitProducerId", old.init(), errcode.ProducerFenced)
		current.transact("new")

		restarted := startRawProducer(t, b, "p", v2)
		late := startRawProducer(t, a, "p", v2)
		late.moveTo(b)
		late.want("InitProducerId", late.init(), errcode.ProducerFenced)
		restarted.transact("restarted")
		wantCommitted(t, b, "new", "restarted")
	})
}

func TestProducerFollowsTwoSwitchovers(t *testing.T) {
	t.Parallel()
	transactionVersions(t, func(t *testing.T, v2 bool) {
		from, to, _ := adoptionPair(t, 1)
		p := startRawProducer(t, from, "p", v2)
		for _, name := range []string{"m", "m-back"} {
			p.transact(name)
			p.writeBoth("open")
			awaitEqual(t, from, to, 2)
			switchOver(t, to, name)
			p.moveTo(to)
			p.want("commit", p.end(true), p.abortable())
			p.recover()
			from, to = to, from
		}
		p.transact("home")
		wantCommitted(t, from, "m", "m-back", "home")
	})
}

func TestStreamsProducerIsToldThatItIsFenced(t *testing.T) {
	t.Parallel()
	transactionVersions(t, func(t *testing.T, v2 bool) {
		a, b, _ := adoptionPair(t, 1)
		p := startRawProducer(t, a, "p", v2)
		failOver(t, b, false)
		p.moveTo(b, kgo.ClientID("app-1234-StreamThread-1-producer"))
		p.want("Produce", p.write(0, "x"), errcode.InvalidProducerEpoch)
		p.want("commit", p.end(true), errcode.InvalidProducerEpoch)
		p.want("abort", p.end(false), errcode.None)
	})
}

func TestIdempotentProducerContinuesAcrossALostTail(t *testing.T) {
	t.Parallel()
	a, b, _ := adoptionPair(t, 1)
	lossy, complete := startRawProducer(t, a, "", false), startRawProducer(t, a, "", false)
	lossy.want("Produce", lossy.write(0, "0"), errcode.None)
	complete.want("Produce", complete.write(1, "0"), errcode.None)
	awaitEqual(t, a, b, 2)
	pauseMirror(t, b)
	for i := 1; i <= 3; i++ {
		lossy.want("Produce", lossy.write(0, fmt.Sprint(i)), errcode.None)
	}
	failOver(t, b, false)
	for id, node := range b.nodes {
		b.nodes[id] = node.Restart(t)
	}
	send := func(p *rawProducer, partition, sequence int32, want errcode.Code) {
		t.Helper()
		code, err := p.send(partition, sequence, fmt.Sprint(sequence))
		must.NoError(t, err)
		p.want(fmt.Sprint("sequence ", sequence), errcode.Code(code), want)
	}
	b.any().AwaitServed(t, backTopic)
	harness.Eventually(t, "both partitions are led", func() bool { return b.logEnd(t, 0) == 2 && b.logEnd(t, 1) == 2 })

	// The mirror rejected sequence 4 just before the promotion ended, and 5 was in flight behind it.
	lossy.moveTo(b)
	send(lossy, 0, 5, errcode.RequestTimedOut)
	lossy.moveTo(b) // a copy on another connection is no retry
	send(lossy, 0, 5, errcode.RequestTimedOut)
	send(lossy, 0, 4, errcode.RequestTimedOut)
	send(lossy, 0, 5, errcode.RequestTimedOut)
	send(lossy, 0, 4, errcode.None)
	send(lossy, 0, 5, errcode.None)
	send(lossy, 0, 9, errcode.OutOfOrderSequenceNumber)

	complete.moveTo(b)
	send(complete, 1, 2, errcode.RequestTimedOut)
	send(complete, 1, 1, errcode.None)
	send(complete, 1, 2, errcode.None)

	if got := b.any().Consume(t, backTopic, 0, 1, 3); fmt.Sprint(got) != "[0 4 5]" {
		t.Errorf("partition 0 has %v", got)
	}
	e := eventsOfKind(b, "SEQUENCE_GAP")
	if len(e) != 1 || e[0].Records != 3 || e[0].From != types.Offset(2) || e[0].Mirror != "m" || !strings.Contains(e[0].Message, fmt.Sprint("producer ", lossy.producer)) {
		t.Errorf("events: %+v", e)
	}
}

func TestAProducerOfALogAppendTimeTopicContinuesAcrossALostTail(t *testing.T) {
	t.Parallel()
	stamped := harness.WithSetting("log.message.timestamp.type", "LogAppendTime")
	a, _ := startSideWith(t, "A", 1, stamped)
	b, _ := startSideWith(t, "B", 1, stamped)
	a.createTopic(t, 1)
	mirrorOf(t, b.any(), mirrorconfig.Spec{Bootstrap: a.addresses()})
	p := startRawProducer(t, a, "", false)
	p.want("Produce", p.write(0, "kept"), errcode.None)
	awaitEqual(t, a, b, 1)
	pauseMirror(t, b)
	p.want("Produce", p.write(0, "lost"), errcode.None)
	failOver(t, b, false)
	b.any().AwaitServed(t, backTopic)
	p.moveTo(b)
	for _, want := range []errcode.Code{errcode.RequestTimedOut, errcode.None} {
		code, err := p.send(0, 2, "after")
		must.NoError(t, err)
		p.want("the batch after the gap", errcode.Code(code), want)
	}
}

// The older instance sleeps through both switchovers, and still holds this cluster's own producer id.
func TestInstanceReplacedAtTheOtherClusterStaysFenced(t *testing.T) {
	t.Parallel()
	transactionVersions(t, func(t *testing.T, v2 bool) {
		a, b, _ := adoptionPair(t, 1)
		old, idle := startRawProducer(t, a, "p", v2), startRawProducer(t, a, "idle", v2)
		switchOver(t, b, "m")
		current := startRawProducer(t, b, "p", v2)
		current.transact("away")
		awaitMarkers(t, b, a)
		switchOver(t, a, "m-back")
		old.want("commit", old.end(true), errcode.ProducerFenced)
		old.want("InitProducerId", old.init(), errcode.ProducerFenced)

		idle.transact("idle")
		current.moveTo(a)
		current.want("Produce", current.write(0, "home"), current.abortable())
		current.recover()
		current.transact("home")
		wantCommitted(t, a, "away", "idle", "home")
	})
}

func TestAdoptionObeysACLs(t *testing.T) {
	t.Parallel()
	sideOf := func(b *harness.Broker) *side {
		return &side{t: t, nodes: map[types.BrokerID]*harness.Broker{b.NodeID(): b}, written: map[string]bool{}}
	}
	source, standby := guardedBroker(t), guardedBroker(t, quick...)
	a, b := sideOf(source), sideOf(standby)
	a.createTopic(t, 2)
	a.write(t, 2, "first", 1)
	setPassword(t, source, "mirror", "m")
	grant(t, source, allowed("mirror", acl.Read, acl.Topic, backTopic), allowed("mirror", acl.DescribeConfigs, acl.Topic, backTopic))
	p := startRawProducer(t, a, "p", true)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{at(t, source, "SASL_PLAINTEXT")}, ClientConfig: map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256",
		"sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="mirror" password="m";`}})
	note := awaitSyncNote(t, standby, "producers", "may not read __transaction_state")
	if note.ID != "transactions-unreadable" || !strings.Contains(note.Fix, "Read") ||
		!strings.Contains(note.Fix, "__transaction_state") {
		t.Errorf("note: %+v", note)
	}
	awaitEqual(t, a, b, 2)
	failOver(t, b, false)

	setPassword(t, standby, "app", "secret")
	grant(t, standby, allowed("app", acl.Write, acl.Topic, backTopic))
	p.moveTo(b, kgo.SeedBrokers(at(t, standby, "SASL_PLAINTEXT")), kgo.SASL(sha256Of("app", "secret")))
	p.want("Produce", p.write(0, "x"), errcode.TransactionalIDAuthorizationFailed)
	if listed, err := standby.Admin(t).ListTransactions(harness.Context(t), nil, nil); err != nil || len(listed) > 0 {
		t.Fatalf("a denied producer was adopted: %v, %v", listed, err)
	}
	grant(t, standby, allowed("app", acl.Write, acl.TransactionalID, "p"))
	p.want("Produce", p.write(0, "x"), p.abortable())
	p.recover()
	p.transact("allowed")
	wantCommitted(t, b, "allowed")
}

func TestOffsetsOfAnInterruptedTransactionAreNotCommitted(t *testing.T) {
	t.Parallel()
	transactionVersions(t, func(t *testing.T, v2 bool) {
		a, b, _ := adoptionPair(t, 1)
		p := startRawProducer(t, a, "p", v2)
		failOver(t, b, false)
		p.moveTo(b)
		p.want("TxnOffsetCommit", p.commitOffset("group", 1), errcode.None)
		p.want("commit", p.end(true), p.abortable())
		p.recover()
		p.transact("next")
		if got := committed(t, b.any().Admin(t), "group", backTopic, 0); got != -1 {
			t.Errorf("the group is at %d", got)
		}
	})
}

// awaitCoveredCuts waits for a consistent point that covers consumer offsets. One from before
// they have been read rests on markers alone, and the first that covers them can be older.
func awaitCoveredCuts(t *testing.T, standby *side, want ...types.Offset) {
	t.Helper()
	harness.Eventually(t, "the consistent point covers offsets", func() bool {
		return !strings.Contains(strings.Join(awaitPlannedCuts(t, standby.any(), want...).Message, " "), "not covered")
	})
}
