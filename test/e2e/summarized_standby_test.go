package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/server"
	"tidemark/internal/storage/log"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

var quickSummaries = []harness.Option{
	harness.WithSetting("log.flush.offset.checkpoint.interval.ms", "100"),
	harness.WithSetting("log.flush.background.interval.ms", "100"),
}

func awaitSummaries(t *testing.T, dir, topic string, partitions int) {
	t.Helper()
	harness.Eventually(t, "the logs of "+topic+" have summaries", func() bool {
		content, _ := os.ReadFile(filepath.Join(dir, log.SummaryFile)) // it may not exist yet
		return bytes.Count(content, []byte("\n"+topic+" ")) == partitions
	})
}

// stoppedQuietStandby has half a transaction in tx, and eight summarized logs with one record each. A group is beyond
// the end of quiet-0. The topic recent was written last.
func stoppedQuietStandby(t *testing.T) (source txnSource, dir string) {
	source = newTxnSource(t, 3)
	standby := startStandby(t, quickSummaries...)
	source.CreateTopic(t, "quiet", 8, nil)
	source.CreateTopic(t, "recent", 1, nil)
	produceToAll(t, source.Broker, "quiet", 8)
	source.halfMirrored(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	for n := range int32(8) {
		awaitEnd(t, standby, "quiet", n, 1)
	}
	awaitPlannedCuts(t, standby, 1, 1, 1, 1, 1, 1, 1, 1, 0, 5, 5, 5)
	awaitSummaries(t, standby.Dir, "quiet", 8)
	source.Produce(t, "recent", 0, "a")
	awaitEnd(t, standby, "recent", 0, 1)
	var beyond kadm.Offsets
	beyond.AddOffset("quiet", 0, 5, -1)
	must.NoError(t, standby.Admin(t).CommitAllOffsets(harness.Context(t), "g", beyond))
	standby.Stop(t)
	return source, standby.Dir
}

func produceToAll(t *testing.T, b *harness.Broker, topic string, partitions int32) {
	t.Helper()
	var records []*kgo.Record
	for n := range partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: n})
	}
	client := b.Client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must.NoError(t, client.ProduceSync(harness.Context(t), records...).FirstErr())
}

// startWith calls early at the point of the start from which failovers are accepted. The start waits for it.
func startWith(t *testing.T, dir string, early func(*harness.Broker)) *harness.Broker {
	called := false
	o := server.Options{OpenFirst: 1, AcceptFailovers: func(b *server.Broker) {
		called = true
		early(&harness.Broker{Broker: b, Addr: b.KafkaAddr()})
	}}
	standby := startStandby(t, harness.WithDir(dir), harness.WithOptions(o), harness.WithSetting("mirror.promotion.batch.partitions", "4"))
	if !called {
		t.Fatal("the node accepted no failover during its start")
	}
	return standby
}

func requireQuietUnopened(t *testing.T, b *harness.Broker) {
	t.Helper()
	for n := range int32(8) {
		if p, _ := b.PartitionByName("quiet", n); p.Log() != nil {
			t.Errorf("quiet-%d is open", n)
		}
	}
}

func TestApplicationsCommitBeforeQuietLogsAreOpened(t *testing.T) {
	t.Parallel()
	for _, consistent := range []bool{false, true} {
		t.Run(fmt.Sprint("consistent=", consistent), func(t *testing.T) {
			t.Parallel()
			failOverDuringStart(t, consistent)
		})
	}
}

func failOverDuringStart(t *testing.T, consistent bool) {
	source, dir := stoppedQuietStandby(t)
	source.Stop(t)
	ctx, usable, done := harness.Context(t), make(chan struct{}), make(chan error, 1)
	var result mirrorstatus.Status
	standby := startWith(t, dir, func(b *harness.Broker) {
		go func() {
			var err error
			order := mirrorstatus.FailoverOrder{Consistent: consistent, Usable: func() { close(usable) }}
			result, err = b.Mirrors().FailoverOf(ctx, "m", order)
			done <- err
		}()
		harness.Receive(t, "applications can work", usable)
		client := b.Client(t, kgo.TransactionalID("app"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		must.NoError(t, client.BeginTransaction(), client.ProduceSync(ctx, &kgo.Record{Topic: "tx", Partition: 2}).FirstErr(),
			client.EndTransaction(ctx, kgo.TryCommit))
		offsets, err := b.Admin(t).FetchOffsets(ctx, "g")
		if at := offsets["quiet"][0].At; err != nil || at != 1 {
			t.Errorf("the group is at offset %d of a log that ends at 1 (%v)", at, err)
		}
		requireQuietUnopened(t, b)
	})
	if err, _ := harness.Receive(t, "the failover ends", done); err != nil {
		t.Fatal(err)
	}
	want := []types.Offset{1, 1, 1, 1, 1, 1, 1, 1, 1, 7, 6, 5}
	if consistent {
		want = []types.Offset{1, 1, 1, 1, 1, 1, 1, 1, 1, 5, 5, 5}
	}
	var got []types.Offset
	for _, p := range result.Partitions {
		if !p.IsWritable() {
			t.Fatalf("%s-%d is not writable: %s", p.Topic, p.Partition, p.Reason)
		}
		got = append(got, standby.RecordOf(p.Topic, p.Partition).LastPromotion().LogEnd)
	}
	if !slices.Equal(got, want) {
		t.Errorf("promoted at %v, want %v", got, want)
	}
	if at := standby.Produce(t, "quiet", 0, "after"); at != 1 {
		t.Errorf("the first new record of a quiet partition has offset %d", at)
	}
}

func TestMirroringResumesAfterAFailoverThatWasRejectedDuringTheStart(t *testing.T) {
	t.Parallel()
	source, dir := stoppedQuietStandby(t)
	produceToAll(t, source.Broker, "quiet", 8)
	standby := startWith(t, dir, func(b *harness.Broker) {
		_, err := b.Mirrors().FailoverOf(harness.Context(t), "m", mirrorstatus.FailoverOrder{Consistent: true, Plan: "other"})
		if !errors.Is(err, mirrorstatus.ErrPlan) {
			t.Errorf("a failover with a wrong plan: %v", err)
		}
		requireQuietUnopened(t, b)
	})
	for n := range int32(8) {
		awaitEnd(t, standby, "quiet", n, 2)
	}
}

func TestAPlanFromOpenLogsHoldsForTheirSummaries(t *testing.T) {
	t.Parallel()
	source, dir := stoppedQuietStandby(t)
	source.Stop(t)
	standby := startStandby(t, harness.WithDir(dir))
	plan := awaitPlannedCuts(t, standby, 1, 1, 1, 1, 1, 1, 1, 1, 1, 5, 5, 5).Plan
	standby.Stop(t)
	usable, done := make(chan struct{}), make(chan error, 1)
	startWith(t, dir, func(b *harness.Broker) {
		go func() {
			order := mirrorstatus.FailoverOrder{Consistent: true, Plan: plan, Usable: func() { close(usable) }}
			_, err := b.Mirrors().FailoverOf(harness.Context(t), "m", order)
			done <- err
		}()
		harness.Receive(t, "applications can work", usable)
	})
	if err, _ := harness.Receive(t, "the failover ends", done); err != nil {
		t.Fatal(err)
	}
}

// The second process appends to summarized logs and updates no checkpoint, so only their segments show the change.
func TestAKilledStandbyDistrustsTheSummariesOfChangedLogs(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	sizes := map[string]int32{"changed": 10, "quiet": 40, "recent": 1024}
	source := harness.StartBroker(t)
	for topic, partitions := range sizes {
		source.CreateTopic(t, topic, partitions, nil)
	}
	produceToAll(t, source, "changed", 10)
	produceToAll(t, source, "quiet", 40)
	executable, err := os.Executable()
	must.NoError(t, err)
	node := process.NewNode(t, executable)
	node.Env = harness.CurrentProgram()
	start := func(interval string) {
		node.SetCommand("serve").Set("log.flush.offset.checkpoint.interval.ms="+interval, "log.flush.background.interval.ms="+interval)
		node.MustStart()
	}
	admin := kadm.NewClient(harness.Connect(t, kgo.SeedBrokers(node.Addr)))
	awaitEnds := func(topic string, end int64) {
		harness.Eventually(t, fmt.Sprint(topic, " ends at ", end), func() bool {
			ends, _ := admin.ListEndOffsets(harness.Context(t), topic) // the count shows a failure
			reached := int32(0)
			ends.Each(func(o kadm.ListedOffset) {
				if o.Err == nil && o.Offset == end {
					reached++
				}
			})
			return reached == sizes[topic]
		})
	}

	start("100")
	node.AwaitReady()
	node.Run("mirror", "create", "m", "--source", source.Addr)
	for topic, end := range map[string]int64{"changed": 1, "quiet": 1, "recent": 0} {
		awaitEnds(topic, end)
		awaitSummaries(t, node.Dir, topic, int(sizes[topic]))
	}
	node.Kill()

	start("3600000")
	node.AwaitReady()
	produceToAll(t, source, "changed", 10)
	awaitEnds("changed", 2)
	produceToAll(t, source, "recent", 1024)
	awaitEnds("recent", 1)
	node.Kill()
	source.Stop(t)

	start("3600000")
	must.NoError(t, node.AwaitLog("HTTP API accepts failovers"))
	node.Run("mirror", "failover", "m", "--consistent", "--yes")
	if !strings.Contains(node.Output(), `does not wait for them" partitions=40`+"\n") {
		t.Error("the node did not use the summaries of exactly the unchanged logs")
	}
	awaitEnds("changed", 2)
	awaitEnds("quiet", 1)
}
