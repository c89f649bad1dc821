package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/opentxns"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// restart begins a new instance, as Flink does for each transaction.
func (p *rawProducer) restart() {
	p.t.Helper()
	p.producer, p.epoch = -1, -1
	p.want("InitProducerId", p.init(), errcode.None)
}

func wantOpenTransactions(t *testing.T, o *operator, want ...string) {
	t.Helper()
	var list mirrorstatus.OpenTransactions
	o.json(&list, "mirror", "transactions", "m")
	var got []string
	for _, x := range list.Transactions {
		got = append(got, strings.TrimSpace(fmt.Sprintln(x.TransactionalID, len(x.Partitions), x.State, x.Reason)))
	}
	if !slices.Equal(got, want) || len(list.Incomplete) > 0 {
		t.Errorf("transactions: got %q, want %q; incomplete: %q", got, want, list.Incomplete)
	}
}

func TestTwoPhaseTransactionSurvivesAFailover(t *testing.T) {
	t.Parallel()
	transactionVersions(t, func(t *testing.T, v2 bool) {
		a, b, _ := adoptionPair(t, 2)
		p, stale := startRawProducer(t, a, "sink-0-0", v2), startRawProducer(t, a, "sink-0-1", v2)
		for id, node := range a.nodes { // the source's coordinator epoch is now above the standby's
			a.nodes[id] = node.Restart(t)
		}
		operate(t, b.any()).run("mirror", "alter", "m", "--source", a.any().Addr, "--yes")
		p.moveTo(a)
		stale.moveTo(a)
		p.transact("one")
		p.restart()
		p.writeBoth("two")
		stale.writeBoth("stale")
		awaitEqual(t, a, b, 2)
		awaitStateRead(t, a, b, 2)
		failOver(t, b, false)
		wantOpenTransactions(t, operate(t, b.any()), "sink-0-0 2 open", "sink-0-1 2 open")

		p.moveTo(b)
		p.commitUnheard()
		p.want("commit", p.end(true), errcode.None)
		startRawProducer(t, b, stale.id, v2)
		stale.moveTo(b)
		stale.want("commit", stale.end(true), errcode.ProducerFenced)
		wantCommitted(t, b, "one", "two")
		for kind, id := range map[string]string{"TRANSACTION_MAY_BE_PARTIAL": p.id, "TRANSACTION_ABORTED": stale.id} {
			if e := eventsOfKind(b, kind); len(e) == 0 || e[0].Mirror != "m" || !strings.Contains(e[0].Message, id) {
				t.Errorf("%s events: %+v", kind, e)
			}
		}
	})
}

func TestAbortedTransactionsAreNamedAndCanBeReplayed(t *testing.T) {
	t.Parallel()
	a, b, _ := adoptionPair(t, 1)
	o := operate(t, b.any())
	if _, _, code := o.try("mirror", "alter", "m", "--config", "mirror.transaction.keep.ids=(", "--yes"); code == 0 {
		t.Error("an invalid expression was accepted")
	}
	o.run("mirror", "alter", "m", "--config", "mirror.transaction.keep.ids=named|copier", "--yes")
	plain, named, copier := startRawProducer(t, a, "plain", false), startRawProducer(t, a, "named", false), startRawProducer(t, a, "copier", false)
	for _, p := range []*rawProducer{plain, named, copier} {
		p.writeBoth(p.id)
	}
	copier.want("TxnOffsetCommit", copier.commitOffset("group", 1), errcode.None)
	awaitEqual(t, a, b, 2)
	awaitStateRead(t, a, b, 3)
	wantOpenTransactions(t, o, "copier 2 abort COMMITS_OFFSETS", "named 2 keep NAMED", "plain 2 abort REPEATABLE")
	replay := []string{"mirror", "transactions", "replay", "m", "--yes", "--producer", fmt.Sprint(plain.producer)}
	if _, stderr, code := o.try(replay...); code == 0 || !strings.Contains(stderr, "has no transaction that was aborted") {
		t.Errorf("a replay before the failover: exit code %d: %s", code, stderr)
	}
	for _, flag := range []string{"--no-consistent", "--consistent"} {
		preview, _ := o.run("mirror", "failover", "m", "--dry-run", flag)
		if preview = strings.Join(strings.Fields(preview), " "); !strings.Contains(preview, "repeat them: copier, plain.") || !strings.Contains(preview, "wait for them: named.") {
			t.Errorf("preview with %s: %s", flag, preview)
		}
	}

	o.run("mirror", "failover", "m", "--yes")
	wantOpenTransactions(t, o, "copier 2 aborted", "named 2 open", "plain 2 aborted")
	named.moveTo(b)
	named.want("commit", named.end(true), errcode.None)
	o.run(append(replay, "--dry-run")...)
	o.run(replay...)
	o.run(replay...)
	wantCommitted(t, b, "named", "plain")
}

func TestSwitchoverDoesNotAbortATwoPhaseTransaction(t *testing.T) {
	t.Parallel()
	a, b, _ := adoptionPair(t, 1)
	p, plain := startRawProducer(t, a, "sink-0-0", false), startRawProducer(t, a, "plain", false)
	p.writeBoth("sink")
	plain.writeBoth("plain")
	_, err := b.any().Mirrors().Switchover(harness.Context(t), "m", mirrorstatus.SwitchoverRequest{TimeoutMs: 1500})
	if err == nil || !strings.Contains(err.Error(), "did not end") {
		t.Fatalf("the switchover did not wait: %v", err)
	}
	p.want("commit", p.end(true), errcode.None)
	if _, err := b.any().Mirrors().Switchover(harness.Context(t), "m", mirrorstatus.SwitchoverRequest{}); err != nil {
		t.Fatal(err)
	}
	operate(t, b.any()).run("mirror", "transactions", "replay", "m", "--yes", "--producer", fmt.Sprint(plain.producer))
	wantCommitted(t, b, "sink", "plain")
}

// routedPair is adoptionPair with a route hook at the standby.
func routedPair(t *testing.T) (source, standby *side, hook scriptedHook) {
	t.Helper()
	small, hook := harness.WithSetting("transaction.state.log.num.partitions", "2"), newScriptedHook(t)
	source, _ = startSideWith(t, "A", 1, small)
	standby, _ = startSideWith(t, "B", 1, small, harness.WithSetting("mirror.transaction.sample.ms", "10"), hook.setting())
	source.createTopic(t, 2)
	source.write(t, 2, "first", 1)
	mirrorOf(t, standby.any(), mirrorconfig.Spec{Bootstrap: source.addresses()})
	return source, standby, hook
}

func TestSwitchoverWithACutKeepsATwoPhaseTransaction(t *testing.T) {
	t.Parallel()
	a, b, _ := routedPair(t)
	p := startRawProducer(t, a, "sink-0-0", false)
	p.writeBoth("sink")
	awaitEqual(t, a, b, 2)
	if _, err := b.any().Mirrors().Switchover(harness.Context(t), "m", mirrorstatus.SwitchoverRequest{}); err != nil {
		t.Fatal(err)
	}
	p.moveTo(b)
	p.want("commit", p.end(true), errcode.None)
	wantCommitted(t, b, "sink")
	if e := eventsOfKind(b, "TRANSACTION_MAY_BE_PARTIAL"); len(e) > 0 {
		t.Errorf("a switchover loses nothing: %+v", e)
	}
}

func TestSwitchoverWithReverseStrandsNoTwoPhaseTransaction(t *testing.T) {
	t.Parallel()
	a, b, hook := routedPair(t)
	wantRejected := func(text, hookRuns string) {
		t.Helper()
		_, err := b.any().Mirrors().Switchover(harness.Context(t), "m", mirrorstatus.SwitchoverRequest{Reverse: true})
		if err == nil || !strings.Contains(err.Error(), text) || !strings.Contains(err.Error(), "sink-0-0 would stay open") {
			t.Fatalf("the switchover returned %v", err)
		}
		if got := strings.Join(hook.runs(), " "); got != hookRuns {
			t.Errorf("the hook ran %q, want %q", got, hookRuns)
		}
	}
	p := startRawProducer(t, a, "sink-0-0", false)
	p.writeBoth("one")
	awaitEqual(t, a, b, 2)
	awaitStateRead(t, a, b, 1)
	wantRejected("nothing was changed", "")
	p.want("commit", p.end(true), errcode.None)

	// An epoch's second transaction is not Flink's, whatever its id, so the source aborts it.
	p.writeBoth("two")
	harness.Eventually(t, "the second transaction is known", func() bool {
		list, err := b.any().Mirrors().OpenTransactions().List(harness.Context(t), opentxns.Scope{Mirror: "m"})
		return err == nil && len(list.Transactions) == 1 && list.Transactions[0].Reason == string(adoption.Repeatable)
	})
	switchOver(t, b, "m")
	wantCommitted(t, b, "one")
	awaitEqual(t, b, a, 2)
}

// writeFirstMarker commits a transaction in partition 0 alone, as a coordinator does that dies before the mirror reads its decision.
func writeFirstMarker(t *testing.T, source *side, producer int64, epoch int16) {
	t.Helper()
	in := kmsg.NewPtrWriteTxnMarkersRequest()
	in.Markers = []kmsg.WriteTxnMarkersRequestMarker{{ProducerID: producer, ProducerEpoch: epoch, Committed: true, CoordinatorEpoch: 100,
		Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: backTopic, Partitions: []int32{0}}}}}
	out, err := in.RequestWith(harness.Context(t), source.client(t))
	if err != nil || out.Markers[0].Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("WriteTxnMarkers: %+v, %v", out, err)
	}
}

func awaitEventWith(t *testing.T, s *side, kind string, texts ...string) {
	t.Helper()
	await.NoError(t, harness.Patience, "a "+kind+" event", func() error {
		events := eventsOfKind(s, kind)
		for _, e := range events {
			if e.Mirror == "m" && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(e.Message, text) }) {
				return nil
			}
		}
		return fmt.Errorf("none has %q: %+v", texts, events)
	})
}

func TestOneMirroredMarkerCommitsTheWholeTransaction(t *testing.T) {
	t.Parallel()
	transactionVersions(t, func(t *testing.T, v2 bool) {
		a, b, _ := adoptionPair(t, 2)
		replaced, waiting := startRawProducer(t, a, "sink-0-0", v2), startRawProducer(t, a, "sink-1-0", v2)
		for _, p := range []*rawProducer{replaced, waiting} {
			p.writeBoth(p.id)
			markerEpoch := p.epoch
			if v2 {
				markerEpoch++
			}
			writeFirstMarker(t, a, p.producer, markerEpoch)
		}
		awaitEqual(t, a, b, 2)
		awaitStateRead(t, a, b, 2)
		failOver(t, b, false)

		startRawProducer(t, b, replaced.id, v2)
		wantCommitted(t, b, replaced.id, waiting.id)
		waiting.moveTo(b)
		waiting.want("the repeated commit", waiting.end(true), errcode.None)
		awaitEventWith(t, b, "TRANSACTION_MAY_BE_PARTIAL", replaced.id)
	})
}

func TestAKeptTransactionIsCommittedIfThePointTruncatesItsOnlyMarker(t *testing.T) {
	t.Parallel()
	transactionVersions(t, func(t *testing.T, v2 bool) {
		a, b, _ := adoptionPair(t, 1)
		earlier, sink := txnSource{Broker: a.any(), topic: backTopic}, startRawProducer(t, a, "sink-0-0", v2)
		earlier.data(t, 7, 0, 0, "half", 0, 1)
		earlier.commit(t, 7, 1, 0)
		sink.writeBoth(sink.id)
		markerEpoch := sink.epoch
		if v2 {
			markerEpoch++
		}
		writeFirstMarker(t, a, sink.producer, markerEpoch)
		awaitEqual(t, a, b, 2)
		awaitStateRead(t, a, b, 1)
		st, err := b.any().Mirrors().FailoverConsistent(harness.Context(t), "m", nil, "")
		must.NoError(t, err)
		requireMessage(t, st, "commits the parts that it keeps")

		startRawProducer(t, b, sink.id, v2) // the job restarts from a later checkpoint
		b.write(t, 2, "last", 1)
		awaitStable(t, b.addresses(), backTopic, sink.id, "first-0-0", "first-1-0", "last-0-0", "last-1-0")
	})
}

// In an epoch with several transactions, the marker could be an earlier one's.
func TestAmbiguousMarkerIsReported(t *testing.T) {
	t.Parallel()
	a, b, _ := adoptionPair(t, 1)
	o := operate(t, b.any())
	o.run("mirror", "alter", "m", "--config", "mirror.transaction.keep.ids=named", "--yes")
	p := startRawProducer(t, a, "named", false)
	p.transact("one")
	p.writeBoth("two")
	writeFirstMarker(t, a, p.producer, p.epoch)
	awaitEqual(t, a, b, 2)
	awaitStateRead(t, a, b, 1)
	failOver(t, b, false)
	awaitEventWith(t, b, "TRANSACTION_MAY_BE_SPLIT", "committed in "+backTopic+"-0", "will be aborted in "+backTopic+"-1")

	// A new instance that comes before the coordinator has the transaction leaves the abort to the leader.
	startRawProducer(t, b, p.id, false)
	harness.Eventually(t, "the transaction is aborted", func() bool {
		var list mirrorstatus.OpenTransactions
		o.json(&list, "mirror", "transactions", "m")
		return len(list.Transactions) == 1 && list.Transactions[0].State == mirrorstatus.TransactionAborted
	})
	o.run("mirror", "transactions", "replay", "m", "--yes", "--producer", fmt.Sprint(p.producer))
	wantCommitted(t, b, "one", "two")
}

func TestAbortedPartOfACommittedTransactionIsNamed(t *testing.T) {
	t.Parallel()
	a, b, _ := adoptionPair(t, 1)
	o, ctx := operate(t, b.any()), harness.Context(t)
	a.any().CreateTopic(t, "other", 1, nil)
	client := a.client(t, kgo.TransactionalID("sink-0-0"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.TransactionTimeout(10*time.Minute))
	must.NoError(t, client.BeginTransaction())
	value := []byte("sink")
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: backTopic, Value: value}, &kgo.Record{Topic: backTopic, Partition: 1, Value: value}, &kgo.Record{Topic: "other", Value: value}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	producer, epoch, err := client.ProducerID(ctx)
	must.NoError(t, err)
	writeFirstMarker(t, a, producer, epoch)
	awaitEqual(t, a, b, 2)
	awaitStateRead(t, a, b, 1)
	harness.Eventually(t, "the other topic is mirrored", func() bool {
		list, err := b.any().Mirrors().OpenTransactions().List(ctx, opentxns.Scope{Mirror: "m", Topics: []string{"other"}})
		return err == nil && len(list.Transactions) == 1
	})
	// The two promotions disagree, as those of two nodes do if one has not read the source's state.
	o.run("mirror", "alter", "m", "--config", "mirror.transaction.abort.ids=sink-.*", "--yes")
	o.run("mirror", "failover", "m", "--topic", "other", "--yes")
	o.run("mirror", "alter", "m", "--config", "mirror.transaction.abort.ids=none", "--yes")
	failOver(t, b, false)

	replay := fmt.Sprint("mirror transactions replay m --producer ", producer)
	awaitEventWith(t, b, "TRANSACTION_MAY_BE_SPLIT", "is aborted in other-0", replay)
	wantCommitted(t, b, "sink")
	o.run(strings.Fields(replay + " --yes")...)
	awaitStable(t, b.addresses(), "other", "sink")
}

func TestAbortOfAnUnknownProducerIsReported(t *testing.T) {
	t.Parallel()
	a, b, _ := adoptionPair(t, 1)
	operate(t, b.any()).run("mirror", "alter", "m", "--config", "mirror.transaction.sample.ms=0", "--yes")
	awaitSyncNote(t, b.any(), "producers", "mirror.transaction.sample.ms")
	p := startRawProducer(t, a, "sink-0-0", false)
	p.writeBoth("sink")
	writeFirstMarker(t, a, p.producer, p.epoch)
	awaitEqual(t, a, b, 2)
	failOver(t, b, false)
	awaitEventWith(t, b, "TRANSACTION_ABORTED", fmt.Sprintf("producer %d in %s-1", p.producer, backTopic))
}

func TestWriteAbortsAKeptTransaction(t *testing.T) {
	t.Parallel()
	transactionVersions(t, func(t *testing.T, v2 bool) {
		a, b, _ := adoptionPair(t, 1)
		p := startRawProducer(t, a, "sink-0-0", v2)
		p.writeBoth("one")
		awaitEqual(t, a, b, 2)
		awaitStateRead(t, a, b, 1)
		failOver(t, b, false)
		p.moveTo(b)
		p.want("Produce", p.retried(func() (int16, error) { return p.send(0, p.sequences[0], "two") }), p.abortable())
		wantCommitted(t, b)
	})
}

// The source spares a transaction by its name, but the standby knows that this producer repeats its transactions.
func TestSwitchoverWithACutAbortsARepeatableTransactionAtTheSource(t *testing.T) {
	t.Parallel()
	a, b, _ := routedPair(t)
	p := startRawProducer(t, a, "billing-1-0", false)
	p.transact("one")
	p.writeBoth("two")
	awaitEqual(t, a, b, 2)
	harness.Eventually(t, "the standby has seen the second transaction begin", func() bool {
		out, _ := operate(t, b.any()).run("mirror", "transactions", "m")
		return strings.Contains(out, "REPEATABLE")
	})
	if _, err := b.any().Mirrors().Switchover(harness.Context(t), "m", mirrorstatus.SwitchoverRequest{}); err != nil {
		t.Fatal(err)
	}
	if code := p.end(true); code == errcode.None {
		t.Error("the source has acknowledged a commit after the switchover")
	}
	wantCommitted(t, b, "one")
}
