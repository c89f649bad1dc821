package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	reports "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func quickHistory() []harness.Option {
	return []harness.Option{
		harness.WithSetting("mirror.history.interval.ms", "50"), harness.WithSetting("log.retention.check.interval.ms", "50"),
		harness.WithSetting("log.cleaner.backoff.ms", "50"), harness.WithSetting("mirror.config.sync.ms", "100"),
		harness.WithSetting("mirror.metadata.refresh.ms", "100"), harness.WithSetting("mirror.group.sync.ms", "100"),
	}
}

func historyOf(op *operator) (h reports.History) {
	op.json(&h, "mirror", "history", "m")
	return h
}

// moment returns a time that has all that the standby has seen, and nothing that it sees later.
func moment(t *testing.T, op *operator) string {
	t.Helper()
	at := historyOf(op).To + 1
	harness.Eventually(t, "the moment has passed", func() bool { return types.Millis(time.Now().UnixMilli()) > at })
	return reports.TimeText(at)
}

func awaitChange(t *testing.T, op *operator, kind string) (change reports.DestructiveChange) {
	t.Helper()
	harness.Eventually(t, "the history lists "+kind, func() bool {
		changes := historyOf(op).Changes
		i := slices.IndexFunc(changes, func(c reports.DestructiveChange) bool { return c.Kind == kind })
		if i >= 0 {
			change = changes[i]
		}
		return i >= 0
	})
	return change
}

func setTopicConfig(t *testing.T, b *harness.Broker, topic, key, value string) {
	t.Helper()
	done, err := b.Admin(t).AlterTopicConfigs(harness.Context(t), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	if err != nil || done[0].Err != nil {
		t.Fatal(err, done)
	}
}

func deleteRecordsOf(t *testing.T, b *harness.Broker, topic string, offset int64) {
	t.Helper()
	var at kadm.Offsets
	at.AddOffset(topic, 0, offset, -1)
	if done, err := b.Admin(t).DeleteRecords(harness.Context(t), at); err != nil || done.Error() != nil {
		t.Fatal(err, done.Error())
	}
}

// wantRestored requires that a partition has exactly these values from offset 0 on.
func wantRestored(t *testing.T, b *harness.Broker, topic string, want []string) {
	t.Helper()
	ends, err := b.Admin(t).ListEndOffsets(harness.Context(t), topic)
	if end, _ := ends.Lookup(topic, 0); err != nil || end.Offset != int64(len(want)) {
		t.Fatalf("%s ends at %d instead of %d: %v", topic, end.Offset, len(want), err)
	}
	if got := b.Consume(t, topic, 0, 0, len(want)); !slices.Equal(got, want) {
		t.Fatalf("%s has %v, want %v", topic, got, want)
	}
}

func keptSegments(t *testing.T, b *harness.Broker) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(b.Dir, "history", "segments", "*", "*.log"))
	must.NoError(t, err)
	return names
}

func TestRestoreUndoesMistakes(t *testing.T) {
	t.Parallel()
	good := harness.Values("good", 60)
	mistakes := map[string]func(t *testing.T, src *harness.Broker){
		"RETENTION_SHORTENED": func(t *testing.T, src *harness.Broker) { setTopicConfig(t, src, "orders", "retention.ms", "1") },
		"RECORDS_DELETED":     func(t *testing.T, src *harness.Broker) { deleteRecordsOf(t, src, "orders", 55) },
		"POLICY_CHANGED":      func(t *testing.T, src *harness.Broker) { setTopicConfig(t, src, "orders", "cleanup.policy", "compact") },
		"TOPIC_DELETED": func(t *testing.T, src *harness.Broker) {
			if _, err := src.Admin(t).DeleteTopic(harness.Context(t), "orders"); err != nil {
				t.Fatal(err)
			}
		},
	}
	for kind, mistake := range mistakes {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			src := harness.StartBroker(t, harness.WithSetting("log.retention.check.interval.ms", "50"))
			src.CreateTopic(t, "orders", 1, map[string]string{"segment.bytes": "1000"})
			standby := startStandby(t, quickHistory()...)
			mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
			producer := src.Client(t)
			for _, v := range good {
				if err := producer.ProduceSync(harness.Context(t), &kgo.Record{Topic: "orders", Key: []byte("same"), Value: []byte(v)}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			commit(t, src.Admin(t), "readers", "orders", 30)
			awaitEnd(t, standby, "orders", 0, 60)
			adm, op := standby.Admin(t), operate(t, standby)
			harness.Eventually(t, "the group is here", func() bool { return committed(t, adm, "readers", "orders", 0) == 30 })
			if moment(t, op); len(historyOf(op).Changes) > 0 {
				t.Fatalf("ordinary traffic counts as destructive: %+v", historyOf(op).Changes)
			}

			mistake(t, src)
			change := awaitChange(t, op, kind)
			if kind == "TOPIC_DELETED" {
				op.run("mirror", "drop-kept", "m", "--yes")
			}
			harness.Eventually(t, "the standby has removed segments", func() bool { return len(keptSegments(t, standby)) > 0 })
			harness.Eventually(t, "there is an event", func() bool {
				out, _ := op.run("events")
				return strings.Contains(out, "DESTRUCTIVE_CHANGE")
			})
			first := historyOf(op).Changes[0]
			src.Stop(t)
			standby = standby.Restart(t)
			op = operate(t, standby)
			if change.Size == 0 || historyOf(op).Changes[0].Command != first.Command {
				t.Errorf("before the restart: %+v; after: %+v", change, historyOf(op).Changes)
			}
			op.run(strings.Fields(first.Command)[1:]...)
			wantRestored(t, standby, "old.orders", good)
			if got := committed(t, standby.Admin(t), "old.readers", "old.orders", 0); got != 30 {
				t.Errorf("the restored group is at %d", got)
			}
		})
	}
}

func TestRestoreEndsInsideASegment(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t)
	src.CreateTopic(t, "orders", 1, nil)
	standby := startStandby(t, quickHistory()...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	good := harness.Values("good", 10)
	src.Produce(t, "orders", 0, good...)
	awaitEnd(t, standby, "orders", 0, 10)
	op := operate(t, standby)
	at := moment(t, op)
	src.Produce(t, "orders", 0, harness.Values("bad", 10)...)
	awaitEnd(t, standby, "orders", 0, 20)

	for text, want := range map[string]string{"2026-01-02T03:04:05": "no time zone", "2999-01-01T00:00:00+02:00": "future", "48h": "too long ago", "soon": "neither"} {
		if says := op.fails("mirror", "restore", "m", "--at", text, "--prefix", "old."); !strings.Contains(says, want) || !strings.Contains(says, "reaches from") {
			t.Errorf("--at %s: %s", text, says)
		}
	}
	op.run("mirror", "restore", "m", "--at", at, "--prefix", "old.", "--dry-run")
	op.run("mirror", "restore", "m", "--at", at, "--prefix", "old.")
	if says := op.fails("mirror", "restore", "m", "--at", at, "--prefix", "old."); !strings.Contains(says, "--discard") {
		t.Errorf("a second restore says %s", says)
	}
	standby.Produce(t, "old.orders", 0, "own")
	src.Produce(t, "orders", 0, "later")
	awaitEnd(t, standby, "orders", 0, 21)
	wantRestored(t, standby, "old.orders", append(good, "own"))
	standby = standby.Restart(t)
	standby.AwaitServed(t, "old.orders")
	wantRestored(t, standby, "old.orders", append(good, "own"))

	op = operate(t, standby)
	if out, _ := op.run("mirror", "drill", "list"); strings.Contains(out, "old.orders") {
		t.Errorf("the restore is listed as a drill: %s", out)
	}
	op.run("topic", "delete", "old.orders", "--yes")
	harness.Eventually(t, "the empty restore is forgotten", func() bool { return len(historyOf(op).Restores) == 0 })
	op.run("mirror", "restore", "m", "--at", at, "--prefix", "old.")
	op.run("mirror", "restore", "m", "--prefix", "old.", "--discard", "--yes")
	if _, exists := standby.Image().TopicByName("old.orders"); exists {
		t.Error("--discard left the topic")
	}
}

func TestHistorySurvivesRebalancingAndALostNode(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t)
	src.CreateTopic(t, "orders", 1, map[string]string{"segment.bytes": "1000"})
	c := harness.StartCluster(t, 3, append(quickHistory(), harness.WithSetting("mirror.replication.factor", "2"))...)
	mirrorOf(t, c.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	good := harness.Values("good", 60)
	for _, v := range good {
		src.Produce(t, "orders", 0, v)
	}
	harness.Eventually(t, "the topic is mirrored", func() bool { rec := c.Record("orders", 0); return rec != nil && len(rec.ISR) == 2 })
	held := c.Record("orders", 0).Replicas
	for _, id := range held {
		harness.Eventually(t, "the records are committed", func() bool {
			p, ok := c.Nodes[id].PartitionByName("orders", 0)
			return ok && p.Log() != nil && p.Log().View().HighWatermark == 60
		})
	}
	other := 6 - held[0] - held[1]
	op := operate(t, c.Nodes[other])
	at := moment(t, op)
	deleteRecordsOf(t, src, "orders", 60)
	awaitChange(t, op, "RECORDS_DELETED")
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("orders", 0, []int32{int32(other), int32(held[0])})
	if _, err := c.Nodes[other].Admin(t).AlterPartitionAssignments(harness.Context(t), move); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the replica has moved", func() bool { _, holds := c.Nodes[held[1]].PartitionByName("orders", 0); return !holds })
	if changes := historyOf(op).Changes; len(changes) != 1 || changes[0].Size != 60 {
		t.Errorf("the nodes together report %+v", changes)
	}

	op.run("mirror", "restore", "m", "--at", at, "--prefix", "both.")
	if rec := c.Nodes[other].RecordOf("both.orders", 0); len(rec.ISR) != 2 {
		t.Errorf("the copy starts with the ISR %v", rec.ISR)
	}
	c.Nodes[held[0]].Stop(t)
	harness.Eventually(t, "the node is down", func() bool { _, up := c.Nodes[other].Image().Broker(held[0]); return !up })
	if says, _ := op.run("mirror", "restore", "m", "--at", at, "--prefix", "old."); !strings.Contains(says,
		fmt.Sprintf("broker %d is down", held[0])) {
		t.Errorf("the restore says %s", says)
	}
	wantRestored(t, c.Nodes[other], "old.orders", good)
	c.Nodes[other].AwaitEnd(t, "old.orders", 60) // it had no history, and copies the restore

	if says := op.fails("mirror", "history", "m", "--purge", "orders", "--yes"); !strings.Contains(says, "not erased on every node yet") {
		t.Errorf("a purge without a node says %s", says)
	}
	if says := op.fails("mirror", "restore", "m", "--at", at, "--topic", "orders", "--prefix", "again."); !strings.Contains(says, "too long ago") {
		t.Errorf("a restore after the purge says %s", says)
	}
	c.Restart(t, held[0])
	harness.Eventually(t, "no node has the erased records", func() bool {
		for _, b := range c.Nodes {
			for _, name := range keptSegments(t, b) {
				if data, _ := os.ReadFile(name); strings.Contains(string(data), good[0]) {
					return false
				}
			}
		}
		return true
	})
}

func TestUndoOfADeletionHasTheLastRecords(t *testing.T) {
	t.Parallel()
	values, src := harness.Values("order", 20), harness.StartBroker(t)
	src.CreateTopic(t, "orders", 1, nil)
	standby := startStandby(t, append(quickHistory(), harness.WithSetting("mirror.history.interval.ms", "10000"))...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op, producer := operate(t, standby), src.Client(t)
	for i, v := range values {
		if err := producer.ProduceSync(harness.Context(t), &kgo.Record{Topic: "orders", Value: []byte(v)}).
			FirstErr(); err != nil {
			t.Fatal(err)
		}
		if i == 9 { // the history records nothing more until the deletion
			awaitEnd(t, standby, "orders", 0, 10)
			moment(t, op)
		}
	}
	awaitEnd(t, standby, "orders", 0, 20)
	if _, err := src.Admin(t).DeleteTopic(harness.Context(t), "orders"); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the copy is kept", func() bool {
		var st reports.Status
		op.json(&st, "mirror", "status", "m")
		return st.Partitions[0].Kept
	})
	op.run(strings.Fields(awaitChange(t, op, "TOPIC_DELETED").Command)[1:]...)
	wantRestored(t, standby, "old.orders", values)
}
