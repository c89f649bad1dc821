package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/copier"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

var (
	testCopier   = copier.Copier{Group: "copier", Input: "in", Output: "out", PerTransaction: 5, ValueBytes: 20_000}
	fewOffsets   = harness.WithSetting("offsets.topic.num.partitions", "3")
	quickSamples = map[string]string{"mirror.transaction.sample.ms": "10"}
)

// awaitSyncNote waits for a note of one of the mirror's syncs that contains text.
func awaitSyncNote(t *testing.T, standby *harness.Broker, sync, text string) (found verdict.Note) {
	t.Helper()
	await.NoError(t, harness.Patience, "a note with "+text, func() error {
		h := syncOf(describe(t, standby), sync)
		for _, found = range h.Notes {
			if strings.Contains(found.Detail, text) {
				return nil
			}
		}
		return fmt.Errorf("%+v", h)
	})
	return found
}

func awaitGroupAt(t *testing.T, b *harness.Broker, group, topic string, offset int64) {
	t.Helper()
	adm := b.Admin(t)
	harness.Eventually(t, fmt.Sprint(group, " is at ", offset), func() bool { return committed(t, adm, group, topic, 0) == offset })
}

// laggingOutput leaves a standby with all 100 input records and a polled offset of 100,
// but with only the start of the output. It returns the source.
func laggingOutput(t *testing.T, standby *harness.Broker, opts ...kgo.Opt) *harness.Broker {
	t.Helper()
	src := harness.StartBroker(t, fewOffsets)
	src.CreateTopic(t, "in", 1, nil)
	src.CreateTopic(t, "out", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}, Settings: quickSamples})
	src.Produce(t, "in", 0, harness.Values("a", 20)...)
	stop := testCopier.Start(t, []string{src.Addr}, opts...)
	awaitGroupAt(t, standby, "copier", "in", 20)
	awaitSyncNote(t, standby, "transactions", "commit in transactions: copier")
	stop()
	// A plain failover can date the groups only if the history has two records from before the lag.
	op := operate(t, standby)
	historyOf(op)
	src.Produce(t, "in", 0, harness.Values("b", 40)...)
	awaitEnd(t, standby, "in", 0, 60)
	historyOf(op)
	src.Produce(t, "in", 0, harness.Values("c", 40)...)
	awaitEnd(t, standby, "in", 0, 100)
	awaitPlannedCuts(t, standby, 100, 24)
	if _, err := standby.Mirrors().Alter(harness.Context(t), "m", mirror.Alteration{Settings: map[string]string{"mirror.throttle.bytes.per.second": "5000"}}); err != nil {
		t.Fatal(err)
	}
	stop = testCopier.Start(t, []string{src.Addr}, opts...)
	awaitGroupAt(t, standby, "copier", "in", 100)
	stop()
	return src
}

// requireOffsetsMatchOutput fails over consistently and compares the group with its output.
func requireOffsetsMatchOutput(t *testing.T, standby *harness.Broker) {
	t.Helper()
	var st mirrorstatus.Status
	await.NoError(t, harness.Patience, "a consistent failover", func() (err error) {
		st, err = standby.Mirrors().Failover(harness.Context(t), "m", nil)
		return err
	})
	requireMessage(t, st, "were set to the consistent point: copier")
	standby.Produce(t, "out", 0, "end")
	output := len(stable(t, []string{standby.Addr}, "out", kgo.ReadCommitted())) - 1
	if at := committed(t, standby.Admin(t), "copier", "in", 0); at != int64(output) || at < 20 || at == 100 {
		t.Fatalf("the group is at %d with %d output records", at, output)
	}
}

func requireMessage(t *testing.T, st mirrorstatus.Status, text string) {
	t.Helper()
	if all := strings.Join(st.Message, "\n"); !strings.Contains(all, text) {
		t.Errorf("no %q in:\n%s", text, all)
	}
}

func TestExactlyOnceWithLaggingOutput(t *testing.T) {
	t.Parallel()
	protocols(t, func(t *testing.T, opts ...kgo.Opt) {
		standby := startStandby(t, fewOffsets)
		laggingOutput(t, standby, opts...) // the source stays up, and is polled during the failover
		requireOffsetsMatchOutput(t, standby)
		if g := groupOf(t, standby, "copier", "in"); g.Reason != "RESTORED" || g.Source != 100 {
			t.Errorf("mirror groups: %+v", g)
		}
		commit(t, standby.Admin(t), "copier", "in", 77)
		if _, err := standby.Mirrors().FailoverConsistent(harness.Context(t), "m", nil, ""); err != nil {
			t.Fatal(err)
		}
		if at := committed(t, standby.Admin(t), "copier", "in", 0); at != 77 {
			t.Errorf("repeating the failover moved the group from 77 to %d", at)
		}
	})
}

func TestExactlyOnceAfterStandbyRestart(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets)
	laggingOutput(t, standby).Stop(t)
	requireOffsetsMatchOutput(t, standby.Restart(t))
}

func TestExactlyOnceFromAnotherNodesHistory(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, append(slices.Clone(quick), fewOffsets)...)
	laggingOutput(t, c.Nodes[1]).Stop(t)
	c.Nodes[3].Stop(t)
	must.NoError(t, os.Truncate(filepath.Join(c.Nodes[3].Dir, "transactions", "m.history"), 100))
	node := c.Restart(t, 3)
	awaitSyncNote(t, node, "transactions", "checksum mismatch")
	requireOffsetsMatchOutput(t, node)
}

func TestTransactionsInTwoMirrorsNeedAPlan(t *testing.T) {
	t.Parallel()
	src, standby := harness.StartBroker(t, fewOffsets), startStandby(t, fewOffsets)
	run := terminal(t, standby)
	for name, topic := range map[string]string{"m": "in", "output": "out", "other": "unrelated"} {
		src.CreateTopic(t, topic, 1, nil)
		run(0, "", "mirror", "create", name, "--source", src.Addr, "--topics", topic, "-c", "mirror.transaction.sample.ms=10")
	}
	src.Produce(t, "in", 0, harness.Values("a", 5)...)
	stop := testCopier.Start(t, []string{src.Addr})
	awaitGroupAt(t, standby, "copier", "in", 5)
	stop()
	awaitNote(t, standby, verdict.Fail, "topics of another mirror: out")
	src.Stop(t)
	for _, name := range []string{"m", "output"} {
		if _, err := standby.Mirrors().FailoverConsistent(harness.Context(t), name, nil, ""); !errors.Is(err, mirrorstatus.ErrPlan) {
			t.Fatalf("the failover of %s: %v", name, err)
		}
	}
	requireText(t, run(1, "", "mirror", "failover", "m", "--yes"), "can repeat or skip records", "--plan")
	p, err := standby.Mirrors().Preview(harness.Context(t), "m", mirrorstatus.PreviewRequest{Failover: true})
	must.NoError(t, err)
	run(3, "", "mirror", "failover", "m", "--yes", "--plan", p.Plan)
	_, err = standby.Mirrors().FailoverOf(harness.Context(t), "other",
		mirrorstatus.FailoverOrder{Consistent: true, GroupsAhead: mirrorstatus.GroupsReread})
	must.NoError(t, err)
}

func TestATransactionWithOutputInAnUndiscoveredTopicIsDropped(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t, fewOffsets)
	standby := startStandby(t, fewOffsets, harness.WithSetting("mirror.metadata.refresh.ms", "3600000"))
	src.CreateTopic(t, "in", 1, nil)
	src.CreateTopic(t, "out", 1, nil)
	process := func(c copier.Copier, to int64) {
		src.Produce(t, "in", 0, harness.Values("v", 5)...)
		defer c.Start(t, []string{src.Addr})()
		awaitGroupAt(t, src, "copier", "in", to)
	}
	process(testCopier, 5)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}, Settings: quickSamples})
	awaitSyncNote(t, standby, "transactions", "commit in transactions: copier")
	awaitSyncNote(t, standby, "producers", "; 1 transactional ids")
	src.CreateTopic(t, "new", 1, nil)
	redirected := testCopier
	redirected.Output = "new"
	process(redirected, 10)
	awaitGroupAt(t, standby, "copier", "in", 10)
	if _, exists := standby.Image().TopicByName("new"); exists {
		t.Fatal("the mirror has found the topic")
	}
	requireMessage(t, failover(t, standby), "records that may be missing in new-0")
	if at := committed(t, standby.Admin(t), "copier", "in", 0); at != 5 {
		t.Errorf("the group is at %d with 5 output records", at)
	}
}

func TestExactlyOnceKeepsPurgedInput(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets)
	src := laggingOutput(t, standby)
	alter := func(key string) {
		if _, err := standby.Mirrors().Alter(harness.Context(t), "m", mirror.Alteration{Settings: map[string]string{key: "-1"}}); err != nil {
			t.Fatal(err)
		}
	}
	var purge kadm.Offsets
	purge.AddOffset("in", 0, 100, -1)
	if _, err := src.Admin(t).DeleteRecords(harness.Context(t), purge); err != nil {
		t.Fatal(err)
	}
	alter("mirror.throttle.bytes.per.second")
	src.Produce(t, "in", 0, "after the purge")
	awaitEnd(t, standby, "in", 0, 101)
	if start := statusOf(t, standby, "in", 0).Start; start != 0 {
		t.Errorf("the log starts at %d, and a failover may need earlier input", start)
	}
	alter("mirror.transaction.sample.ms")
	harness.Eventually(t, "the idle partition's start follows once it is released", func() bool { return statusOf(t, standby, "in", 0).Start == 100 })
}

func TestAConsistentFailoverKeepsThePurgedInputThatItRereads(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets)
	src := laggingOutput(t, standby)
	_, err := src.Admin(t).DeleteRecords(harness.Context(t), kadm.Offsets{"in": {0: {Topic: "in", At: 100}}})
	must.NoError(t, err)
	src.Produce(t, "in", 0, "after the purge")
	awaitEnd(t, standby, "in", 0, 101)
	src.Stop(t)
	_, err = standby.Mirrors().FailoverConsistent(harness.Context(t), "m", nil, "")
	must.NoError(t, err)
	start, resumes := statusOf(t, standby, "in", 0).Start, committed(t, standby.Admin(t), "copier", "in", 0)
	if int64(start) > resumes {
		t.Errorf("the log starts at %d, and the group resumes at %d", start, resumes)
	}
}

// deferredPurge mirrors a source that has deleted three of the five records which an application has just processed.
func deferredPurge(t *testing.T) (src, standby *harness.Broker, wait func()) {
	t.Helper()
	src, standby = harness.StartBroker(t, fewOffsets), startStandby(t, fewOffsets)
	src.CreateTopic(t, "in", 1, nil)
	src.CreateTopic(t, "out", 1, nil)
	src.Produce(t, "in", 0, harness.Values("a", 5)...)
	commit(t, src.Admin(t), "bystander", "in", 0)
	wait = waitedFor(t, src, standby, nil)
	stop := testCopier.Start(t, []string{src.Addr})
	awaitGroupAt(t, src, "copier", "in", 5)
	stop()
	wait()
	_, err := src.Admin(t).DeleteRecords(harness.Context(t), kadm.Offsets{"in": {0: {Topic: "in", At: 3}}})
	must.NoError(t, err)
	src.Produce(t, "in", 0, "after the purge")
	awaitEnd(t, standby, "in", 0, 6)
	wait()
	if start := statusOf(t, standby, "in", 0).Start; start != 0 {
		t.Fatalf("the log starts at %d, so the purge was not deferred", start)
	}
	return src, standby, wait
}

func wantStartAfterFailover(t *testing.T, src, standby *harness.Broker, want types.Offset) {
	t.Helper()
	src.Stop(t)
	_, err := standby.Mirrors().FailoverConsistent(harness.Context(t), "m", nil, "")
	must.NoError(t, err)
	if start := statusOf(t, standby, "in", 0).Start; start != want {
		t.Errorf("the log starts at %d, want %d", start, want)
	}
}

func TestAConsistentFailoverAppliesAPurgeThatItDoesNotNeed(t *testing.T) {
	t.Parallel()
	src, standby, _ := deferredPurge(t)
	wantStartAfterFailover(t, src, standby, 3)
}

func TestADeferredPurgeIsStoredAtOnce(t *testing.T) {
	t.Parallel()
	src, standby, _ := deferredPurge(t)
	topic, _ := standby.Image().TopicByName("in")
	await.NoError(t, 20*time.Second, "the metadata has the source's log start", func() error { // other offsets wait for 45 seconds
		if start := standby.Image().SourceOffsets(meta.PartitionID{Topic: topic.ID}, standby.RecordOf("in", 0).Mirror).Start; start != 3 {
			return fmt.Errorf("it has %d", start)
		}
		return nil
	})
	src.Stop(t)
	standby = standby.Restart(t)
	terminal(t, standby)(0, "", "mirror", "failover", "m", "--yes")
	if start := statusOf(t, standby, "in", 0).Start; start != 3 {
		t.Errorf("the log starts at %d, want 3", start)
	}
}

func TestAConsistentFailoverKeepsTheRecordsOfAPurgedTopicsSuccessor(t *testing.T) {
	t.Parallel()
	src, standby, wait := deferredPurge(t)
	_, err := src.Admin(t).DeleteTopic(harness.Context(t), "in")
	must.NoError(t, err)
	harness.Eventually(t, "the copy is kept", func() bool { return sourceloss.IsOrphan(standby.RecordOf("in", 0)) })
	commandAt(t, serveAPI(t, standby).Addr())("mirror drop-kept m --yes", 0)
	src.CreateTopic(t, "in", 1, nil)
	src.Produce(t, "in", 0, harness.Values("new", 9)...)
	awaitEnd(t, standby, "in", 0, 9)
	wait()
	wantStartAfterFailover(t, src, standby, 0)
}

// The node that chose the point may die at once: the record alone must finish the failover.
func TestExactlyOnceResumesFromTheRecord(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets)
	laggingOutput(t, standby).Stop(t)
	image := standby.Image()
	e, _ := image.Mirror("m")
	in, _ := image.TopicByName("in")
	out, _ := image.TopicByName("out")
	rec := *e.Record
	rec.Want = meta.WantStopped
	rec.Cut = &meta.ConsistentCut{ID: "0123456789ab", StartID: rec.StartID, Offsets: map[string][]types.Offset{in.ID.String(): {100}, out.ID.String(): {5}}}
	rec.Cut.Groups.Set("copier", types.TopicPartition{Topic: "in"}, meta.CutOffset{Offset: types.NoOffset})
	epoch, _ := image.BrokerEpoch(standby.NodeID())
	plans, err := control.UpdateMirror(image, rec, control.Me{ID: standby.NodeID(), Epoch: epoch})
	if err == nil {
		_, err = standby.Commit(harness.Context(t), plans[0])
	}
	must.NoError(t, err)
	standby = standby.Restart(t)
	harness.Eventually(t, "the output is writable", func() bool { return standby.RecordOf("out", 0).Writable })
	if offsets, err := standby.Admin(t).FetchOffsets(harness.Context(t), "copier"); err != nil || len(offsets) > 0 {
		t.Errorf("the group had no offset at the point, and has %v, %v", offsets, err)
	}
}

func TestExactlyOnceGroupsAreNamedByPlainFailover(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets)
	src := laggingOutput(t, standby)
	commit(t, src.Admin(t), "bystander", "in", 3)
	awaitGroupAt(t, standby, "bystander", "in", 3)
	src.Stop(t)
	st, err := standby.Mirrors().FailoverOf(harness.Context(t), "m", mirrorstatus.FailoverOrder{NoConsistent: true})
	must.NoError(t, err)
	requireMessage(t, st, "Groups at risk: copier.")
}

func TestExactlyOnceWithoutPermission(t *testing.T) {
	t.Parallel()
	src := guardedBroker(t, fewOffsets)
	src.CreateTopic(t, "in", 1, nil)
	src.Produce(t, "in", 0, "a", "b")
	for _, group := range []string{"app", "private", "unwanted"} {
		commit(t, src.Admin(t), group, "in", 1)
	}
	setPassword(t, src, "dr", "secret")
	grant(t, src, allowed("dr", acl.Read, acl.Topic, "in"), allowed("dr", acl.Describe, acl.Topic, "*"), allowed("dr", acl.DescribeConfigs, acl.Topic, "in"),
		allowed("dr", acl.Describe, acl.Cluster, "kafka-cluster"), allowed("dr", acl.Describe, acl.Group, "app"))
	standby := startStandby(t, fewOffsets)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{at(t, src, "SASL_PLAINTEXT")}, Groups: "app|private", ClientConfig: map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256",
		"sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="dr" password="secret";`,
	}})
	awaitGroupAt(t, standby, "app", "in", 1)
	awaitSyncNote(t, standby, "groups", "3 groups visible to the mirror's user, 1 filtered out, 1 denied")
	if n := awaitSyncNote(t, standby, "transactions", "may not read"); n.Level != verdict.Warn || !strings.Contains(n.Fix, "__consumer_offsets") {
		t.Errorf("note: %+v", n)
	}
	st, err := standby.Mirrors().FailoverConsistent(harness.Context(t), "m", nil, "")
	must.NoError(t, err)
	requireMessage(t, st, "Consumer offsets are not covered: the mirror's user may not read __consumer_offsets")
	requireMessage(t, st, "if they use transactions: app.")
}
