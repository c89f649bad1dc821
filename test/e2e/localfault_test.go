package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/control"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	reports "tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// stuckMirror has a topic tx of two partitions with two transactions, and a topic stuck that the mirror
// has not been allowed to read since the first.
type stuckMirror struct {
	standby *harness.Broker
	op      *operator
	archive string
}

func startStuckMirror(t *testing.T, stuckIsTransactional bool) stuckMirror {
	t.Helper()
	ctx := harness.Context(t)
	src := harness.StartBroker(t, fewOffsets, harness.WithSetting("transaction.state.log.num.partitions", "2"),
		harness.WithSetting("authorizer", "acl"), harness.WithSetting("allow.everyone.if.no.acl.found", "true"))
	src.CreateTopic(t, "tx", 2, nil)
	src.CreateTopic(t, "stuck", 1, nil)
	m := stuckMirror{archive: t.TempDir()}
	m.standby = startStandby(t, slices.Concat(quickHistory(),
		archivingTo(m.archive, fewOffsets, harness.WithSetting("mirror.transaction.sample.ms", "20")))...)
	m.op = operate(t, m.standby)
	mirrorOf(t, m.standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	producer := txnClient(t, []string{src.Addr}, "p")
	transact(t, producer, "tx", kgo.TryCommit, "a", "b")
	awaitPlannedCuts(t, m.standby, 0, 2, 2)
	m.awaitRestorable(t, 4)

	acl := func() *kadm.ACLBuilder {
		return kadm.NewACLs().Topics("stuck").ResourcePatternType(kadm.ACLPatternLiteral)
	}
	for _, b := range []*kadm.ACLBuilder{
		acl().Allow("User:*").Operations(kadm.OpAll), acl().Deny("User:*").Operations(kadm.OpRead),
	} {
		_, err := src.Admin(t).CreateACLs(ctx, b)
		must.NoError(t, err)
	}
	src.Produce(t, "stuck", 0, "unread")
	harness.Eventually(t, "the topic is denied", func() bool { return statusOf(t, m.standby, "stuck", 0).Reason != "" })
	records := []*kgo.Record{{Topic: "tx", Value: []byte("c")}, {Topic: "tx", Partition: 1, Value: []byte("d")}}
	if stuckIsTransactional {
		records = append(records, &kgo.Record{Topic: "stuck"})
	}
	must.NoError(t, producer.BeginTransaction(), producer.ProduceSync(ctx, records...).FirstErr(),
		producer.EndTransaction(ctx, kgo.TryCommit))
	awaitEnd(t, m.standby, "tx", 0, 4)
	awaitEnd(t, m.standby, "tx", 1, 4)
	return m
}

// restorable counts the offsets of tx that a restore of the present moment has.
func (m stuckMirror) restorable(t *testing.T, flags ...string) (offsets types.Offset, warnings string) {
	t.Helper()
	var r reports.Restore
	m.op.json(&r, append([]string{"mirror", "restore", "m", "--at", moment(t, m.op), "--topic", "tx", "--prefix", "old.", "--dry-run"},
		flags...)...)
	for _, p := range r.Topics[0].Partitions {
		offsets += p.End
	}
	return offsets, strings.Join(r.Warnings, " ")
}

func (m stuckMirror) awaitRestorable(t *testing.T, want types.Offset) {
	t.Helper()
	harness.Eventually(t, "the history has tx", func() bool { return len(historyOf(m.op).Topics) == 2 })
	await.NoError(t, harness.Patience, "a consistent point has the transactions", func() error {
		if got, warnings := m.restorable(t); got != want || strings.Contains(warnings, "may not be whole") {
			return fmt.Errorf("it has %d offsets: %s", got, warnings)
		}
		return nil
	})
}

// rebuilt counts the offsets of tx in a new cluster that is rebuilt from the archive.
func (m stuckMirror) rebuilt(t *testing.T, flags ...string) int64 {
	t.Helper()
	at := archived(t, m.archive)
	fresh := harness.StartBroker(t, archivingTo(m.archive, fewOffsets)...)
	var r reports.Rebuild
	operate(t, fresh).json(&r, append([]string{"archive", "rebuild", "--at", at, "--topic", "tx"}, flags...)...)
	return r.Topics[0].Offsets
}

func TestStuckTopicOutsideTransactionsHoldsNoPointBack(t *testing.T) {
	t.Parallel()
	m := startStuckMirror(t, false)
	m.awaitRestorable(t, 8)
	if got := m.rebuilt(t); got != 8 {
		t.Errorf("the rebuilt topic has %d offsets, want 8", got)
	}
	awaitPlannedCuts(t, m.standby, 0, 4, 4)
	requireText(t, terminal(t, m.standby)(3, "", "mirror", "failover", "m", "--consistent", "--yes"), "could be copied", "stuck-0")
	awaitStable(t, []string{m.standby.Addr}, "tx", "a", "b", "c", "d")
}

// The standby has never seen a transaction in the stuck topic, so only the source's coordinators show that it has one.
func TestStuckTopicWithAnUnreadTransactionHoldsThePointBack(t *testing.T) {
	t.Parallel()
	m := startStuckMirror(t, true)
	awaitPlannedCuts(t, m.standby, 0, 3, 3)
	if got, warnings := m.restorable(t); got > 6 || !strings.Contains(warnings, "--no-consistent") {
		t.Errorf("a restore has %d offsets: %s", got, warnings)
	}
	if got, warnings := m.restorable(t, "--no-consistent"); got != 8 || !strings.Contains(warnings, "may not be whole") {
		t.Errorf("a restore of everything has %d offsets: %s", got, warnings)
	}
	if got := m.rebuilt(t, "--no-consistent"); got != 8 {
		t.Errorf("a rebuild of everything has %d offsets, want 8", got)
	}
	if testing.Short() {
		return
	}
	await.NoErrorEvery(t, time.Second, 2*time.Minute, "the check names the topic that the points lack", func() error {
		if item := archiveItem(m.op); item.Level != verdict.Warn || !strings.Contains(item.Detail, "of stuck, and of the transactions") {
			return fmt.Errorf("%+v", item)
		}
		return nil
	})
}

func TestFailoverWithoutAGroupCoordinator(t *testing.T) {
	t.Parallel()
	a := startSide(t, "A", 1)
	b, cluster := startSideWith(t, "B", 3, harness.WithSetting("offsets.topic.replication.factor", "1"),
		harness.WithSetting("offsets.topic.num.partitions", "3"))
	a.createTopic(t, 1)
	a.write(t, 1, "first", 2)
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: backTopic, At: 1, LeaderEpoch: -1})
	must.NoError(t, a.any().Admin(t).CommitAllOffsets(harness.Context(t), "g", offsets))
	mirrorOf(t, b.any(), mirrorconfig.Spec{Bootstrap: a.addresses()})
	awaitEqual(t, a, b, 1)
	node := b.any()
	op := operate(t, node)
	harness.Eventually(t, "the check warns of the offsets' replicas", func() bool {
		out, _, _ := op.try("mirror", "check", "m")
		return strings.Contains(out, "few-internal-replicas")
	})

	var lost int32
	for node.RecordOf(coordinator.OffsetsTopic, lost).Leader == node.NodeID() {
		lost++
	}
	leader := node.RecordOf(coordinator.OffsetsTopic, lost).Leader
	cluster.Nodes[leader].Stop(t)
	harness.Eventually(t, "the node is gone", func() bool {
		return control.NeedsLeader(node.Image(), node.RecordOf(coordinator.OffsetsTopic, lost))
	})
	const problem = "some consumer groups have no coordinator"
	requireFailure := func(args ...string) {
		t.Helper()
		if out, errs, code := op.try(args...); code == 0 || !strings.Contains(strings.Join(strings.Fields(out+errs), " "), problem) {
			t.Fatalf("%v exits %d:\n%s%s", args, code, out, errs)
		}
	}
	requireFailure("mirror", "check", "m")
	if !testing.Short() { // it waits for an election
		requireFailure("mirror", "failover", "m", "--consistent", "--yes")
		if st := status(t, node); st.State != reports.StateRunning {
			t.Fatalf("the rejected failover has left the mirror %s", st.State)
		}
	}
	requireFailure("mirror", "failover", "m", "--yes")
	cluster.Restart(t, leader)
	harness.Eventually(t, "the repeated failover succeeds", func() bool {
		_, _, code := op.try("mirror", "failover", "m", "--yes")
		return code == 0
	})
	out, _, _ := op.try("mirror", "check", "m")
	if !strings.Contains(out, "has been failed over") || strings.Contains(out, "sync is disabled") {
		t.Errorf("the check after the failover says:\n%s", out)
	}
}

func TestRecoveryPointIsNotLaterThanTheLastListingOfTopics(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t)
	src.CreateTopic(t, "known", 1, nil)
	standby := startStandby(t, harness.WithSetting("mirror.metadata.refresh.ms", "600000"))
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	src.Produce(t, "known", 0, "a")
	awaitEnd(t, standby, "known", 0, 1)
	src.CreateTopic(t, "new", 1, nil)
	src.Produce(t, "new", 0, "unseen")
	written := types.Millis(time.Now().UnixMilli())
	harness.Eventually(t, "the known topic is confirmed later", func() bool {
		return statusOf(t, standby, "known", 0).Loss.SeenAt > written
	})
	st, err := standby.Mirrors().Failover(harness.Context(t), "m", nil)
	must.NoError(t, err)
	if len(st.Partitions) == 1 && st.Loss.SeenAt > written {
		t.Errorf("the recovery point is %d ms after a record that is not here", st.Loss.SeenAt-written)
	}
}
