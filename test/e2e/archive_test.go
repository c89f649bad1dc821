package e2e

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	reports "tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli"
	"tidemark/internal/operator/console"
	"tidemark/internal/storage/archive"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func archivingTo(dir string, more ...harness.Option) []harness.Option {
	return append(more, harness.WithSetting("archive.url", "file://"+dir), harness.WithSetting("archive.interval.ms", "100"))
}

func archiveCommand(args ...string) (out string, code int) {
	var text bytes.Buffer
	code = cli.Main(append([]string{"archive"}, args...), cli.Streams{In: &bytes.Buffer{}, Out: &text, Err: &text})
	return text.String(), code
}

// archived waits until the archive has all that has happened, and returns a time that has nothing later.
func archived(t *testing.T, dir string) string {
	t.Helper()
	var v archive.Verification
	since := types.Millis(time.Now().UnixMilli())
	for range 2 { // a round that is under way may have read the groups earlier
		harness.Eventually(t, "the archive is up to date", func() bool {
			out, code := archiveCommand("verify", "file://"+dir, "-o", "json")
			return code == 0 && json.Unmarshal([]byte(out), &v) == nil && v.Reached > since
		})
		since = v.At
	}
	return reports.TimeText(v.At)
}

func archiveItem(op *operator) verdict.Note {
	var check verdict.Check
	out, _, _ := op.try("mirror", "check", "m", "-o", "json")
	_ = json.Unmarshal([]byte(out), &check) // no item is found otherwise
	if i := slices.IndexFunc(check.Items, func(n verdict.Note) bool { return n.Area == verdict.Archive }); i >= 0 {
		return check.Items[i]
	}
	return verdict.Note{}
}

func statusText(op *operator) string {
	out, said, _ := op.try("mirror", "status", "m")
	return out + said
}

func retentionOf(t *testing.T, b *harness.Broker, topic string) string {
	t.Helper()
	e, ok := b.Image().TopicByName(topic)
	if !ok || !e.Record.IsProduction() {
		t.Fatalf("%s is no ordinary topic: %+v", topic, e)
	}
	return e.Record.Configs["retention.ms"]
}

// writeTransactions commits one, aborts one and leaves one open.
func writeTransactions(t *testing.T, b *harness.Broker) {
	t.Helper()
	producer, ctx := b.Client(t, kgo.TransactionalID("writer")), harness.Context(t)
	for _, value := range []string{"committed", "aborted", "open"} {
		err := producer.BeginTransaction()
		if err == nil {
			err = producer.ProduceSync(ctx, &kgo.Record{Topic: "tx", Value: []byte(value)}).FirstErr()
		}
		if err == nil && value != "open" {
			err = producer.EndTransaction(ctx, value == "committed")
		}
		must.NoError(t, err)
	}
}

func TestRebuildAfterAFailover(t *testing.T) {
	t.Parallel()
	dir, values := t.TempDir(), harness.Values("v", 30)
	src := harness.StartBroker(t)
	src.CreateTopic(t, "orders", 2, map[string]string{"retention.ms": "86400000"})
	src.CreateTopic(t, "tx", 1, nil)
	src.CreateTopic(t, "private", 1, nil)
	src.Produce(t, "orders", 0, values[:20]...)
	deleteRecordsOf(t, src, "orders", 5)
	writeTransactions(t, src)
	standby := startStandby(t, archivingTo(dir, harness.WithSetting("archive.exclude", "priv.*"), harness.WithSetting("authorizer", "acl"), harness.WithSetting("super.users", "User:ANONYMOUS"))...)
	quota := kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1e6}}}
	if done, err := standby.Admin(t).AlterClientQuotas(harness.Context(t), []kadm.AlterClientQuotaEntry{quota}); err != nil || done[0].Err != nil {
		t.Fatal(err, done)
	}
	rule := kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics("orders").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
	if done, err := standby.Admin(t).CreateACLs(harness.Context(t), rule); err != nil || done[0].Err != nil {
		t.Fatal(err, done)
	}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "orders", 0, 20)
	awaitEnd(t, standby, "orders", 1, 0)
	awaitEnd(t, standby, "tx", 0, 5)
	awaitEnd(t, standby, "private", 0, 0)
	harness.Eventually(t, "the archive has a consistent point", func() bool {
		out, _ := archiveCommand("verify", "file://"+dir, "--at", archived(t, dir))
		return !strings.Contains(out, "consistent") && !strings.Contains(out, "exactly-once")
	})
	op, mirrored := operate(t, standby), archived(t, dir)
	src.Stop(t)
	op.run("mirror", "failover", "m", "--yes")
	historyOf(op) // records the failover now; until its next record, the history would answer with the mirrored state
	standby.Produce(t, "orders", 0, values[20:]...)
	commit(t, standby.Admin(t), "readers", "orders", 25)
	var late reports.Restore
	if op.json(&late, "mirror", "restore", "m", "--at", archived(t, dir), "--topic", "orders", "--prefix", "late."); !strings.Contains(strings.Join(late.Warnings, " "), "from the archive") {
		t.Fatalf("a time after the failover was restored from the history: %+v", late)
	}
	if got := standby.Consume(t, "late.orders", 0, 5, 25); !slices.Equal(got, values[5:]) {
		t.Errorf("a restore of a time after the failover has %v", got)
	}
	want := standby.LogBytes(t, "orders", 0)
	standby.Stop(t)

	fresh := harness.StartBroker(t, archivingTo(dir)...)
	op = operate(t, fresh)
	if said, _ := op.run("archive", "rebuild", "--at", mirrored, "--topic", "tx"); strings.Contains(said, "may repeat records") {
		t.Errorf("the state has no consistent point:\n%s", said)
	}
	fresh.Produce(t, "tx", 0, "after")
	if got := committedValues(t, fresh, 2); !slices.Equal(got, []string{"0 after", "0 committed"}) {
		t.Errorf("a read_committed consumer gets %v", got)
	}
	member := fresh.Client(t, kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("tx"))
	must.NoError(t, member.PollFetches(harness.Context(t)).Err())
	if said := op.fails("archive", "rebuild"); !strings.Contains(said, "has members") {
		t.Errorf("a rebuild under a running group says:\n%s", said)
	}
	member.Close()
	var r reports.Rebuild
	if op.json(&r, "archive", "rebuild"); len(r.Topics) != 1 || r.Topics[0] != (reports.RebuiltTopic{Topic: "orders", Partitions: 2, Offsets: 25, Bytes: r.TotalBytes}) {
		t.Errorf("%+v", r)
	}
	fresh = fresh.Restart(t)
	op = operate(t, fresh)
	if got := fresh.LogBytes(t, "orders", 0); !bytes.Equal(got, want) || committed(t, fresh.Admin(t), "readers", "orders", 0) != 25 {
		t.Errorf("the log has %d bytes instead of %d, or the group has moved", len(got), len(want))
	}
	if _, private := fresh.Image().TopicByName("private"); private || !fresh.Image().HasEntityConfigs() || fresh.Image().ACLs().Len() != 1 || retentionOf(t, fresh, "orders") != "-1" {
		t.Error("the excluded topic is back, the quota or the ACL is not, or retention is on")
	}
	wantPhrases(t, statusText(op), "--restore-retention", "The ACLs are not enforced")
	if said := op.fails("archive", "rebuild", "--restore-retention", "--yes"); !strings.Contains(said, "topic tx was rebuilt to another time") {
		t.Errorf("the retention of another time:\n%s", said)
	}
	if op.run("archive", "rebuild", "--restore-retention", "--topic", "orders", "--yes"); retentionOf(t, fresh, "orders") != "86400000" {
		t.Errorf("retention.ms is %s", retentionOf(t, fresh, "orders"))
	}
	if out := statusText(op); !strings.Contains(out, "and grow: tx.") {
		t.Errorf("the status does not name the topic that is left:\n%s", out)
	}
	op.run("archive", "rebuild", "--restore-retention", "--at", mirrored, "--topic", "tx", "--yes")
	if out := statusText(op); strings.Contains(out, "--restore-retention") || !strings.Contains(out, "Rebuilt from the archive") {
		t.Errorf("the status afterwards:\n%s", out)
	}
	harness.Eventually(t, "the rebuild leaves no record", func() bool { return len(slices.Collect(fresh.Image().Drills())) == 0 })
	if left, _ := filepath.Glob(filepath.Join(fresh.Dir, "history", "downloads", "*")); len(left) > 0 {
		t.Errorf("downloads are left: %v", left)
	}
}

func TestRestoreReachesIntoTheArchive(t *testing.T) {
	t.Parallel()
	dir, good := filepath.Join(t.TempDir(), "mount"), harness.Values("good", 20)
	src := harness.StartBroker(t)
	src.CreateTopic(t, "orders", 1, nil)
	src.Produce(t, "orders", 0, good...)
	commit(t, src.Admin(t), "readers", "orders", 12)
	standby := startStandby(t, archivingTo(dir, quickHistory()...)...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "orders", 0, 20)
	op, here := operate(t, standby), standby.Admin(t)
	harness.Eventually(t, "the check names the bucket's error", func() bool {
		item := archiveItem(op)
		// The warning becomes a failure after a few intervals, which a busy machine may need to get here.
		return item.Level != verdict.Pass && strings.Contains(item.Detail, "no such file")
	})
	must.NoError(t, os.Mkdir(dir, 0o700))
	harness.Eventually(t, "the group is here", func() bool { return committed(t, here, "readers", "orders", 0) == 12 })
	at := archived(t, dir)
	harness.Eventually(t, "the check passes", func() bool { return archiveItem(op).Level == verdict.Pass })
	src.Produce(t, "orders", 0, "bad")
	awaitEnd(t, standby, "orders", 0, 21)

	op.run("mirror", "pause", "m")
	harness.Eventually(t, "the history has a gap", func() bool {
		return slices.ContainsFunc(historyOf(op).Gaps, func(g reports.HistoryGap) bool { return g.To == 0 })
	})
	paused := archived(t, dir)
	if said := op.fails("mirror", "restore", "m", "--at", paused, "--prefix", "old."); !strings.Contains(said, "lies in a gap") {
		t.Errorf("a time in the history's gap:\n%s", said)
	}
	op.run("mirror", "resume", "m")
	op.run("mirror", "restore", "m", "--at", at, "--topic", "orders", "--prefix", "history.")
	if out, _ := op.run("mirror", "history", "m", "--purge", "orders", "--yes"); !strings.Contains(strings.Join(strings.Fields(out), " "), "The archive keeps") {
		t.Errorf("the purge says:\n%s", out)
	}
	var r reports.Restore
	if op.json(&r, "mirror", "restore", "m", "--at", paused, "--topic", "orders", "--prefix", "old.", "--dry-run"); !strings.Contains(strings.Join(r.Warnings, " "), "MIRROR_PAUSED") {
		t.Errorf("an archived time at which the mirror was paused: %+v", r)
	}
	if op.json(&r, "mirror", "restore", "m", "--at", at, "--topic", "orders", "--prefix", "archive."); !strings.Contains(strings.Join(r.Warnings, " "), "from the archive") {
		t.Errorf("%+v", r)
	}
	wantRestored(t, standby, "archive.orders", good)
	if !bytes.HasPrefix(standby.LogBytes(t, "history.orders", 0), standby.LogBytes(t, "archive.orders", 0)) || committed(t, here, "archive.readers", "archive.orders", 0) != 12 {
		t.Error("the restores from the archive and from the history differ")
	}
	op.run("mirror", "restore", "m", "--at", at, "--to-source", "--replace", "orders", "--yes")
	wantRestored(t, src, "orders", good)
	if said := op.fails("mirror", "restore", "m", "--at", "48h", "--prefix", "old."); !strings.Contains(said, "the archive reaches from") {
		t.Errorf("a time before the archive:\n%s", said)
	}

	packs, _ := filepath.Glob(filepath.Join(dir, "*", "packs", "*.pack"))
	must.NoError(t, os.Remove(packs[0]))
	if out, code := archiveCommand("verify", "file://"+dir, "--at", at); code != 3 || !strings.Contains(out, filepath.Base(packs[0])) || !strings.Contains(out, "orders-0") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
	if said := op.fails("mirror", "restore", "m", "--at", at, "--topic", "orders", "--prefix", "old."); !strings.Contains(said, filepath.Base(packs[0])) {
		t.Errorf("a restore without its pack:\n%s", said)
	}
}

func TestTheAPIReportsTheArchiveWithoutAMirror(t *testing.T) {
	t.Parallel()
	items := func(op *operator) []verdict.Note {
		response, err := http.Get(op.args[1] + "/api/v1/archive")
		must.NoError(t, err)
		defer response.Body.Close()
		var check console.ArchiveCheck
		if err := json.NewDecoder(response.Body).Decode(&check); err != nil || response.StatusCode != http.StatusOK || check.Items == nil {
			t.Fatalf("%s with %+v: %v", response.Status, check, err)
		}
		return check.Items
	}
	if got := items(operate(t, harness.StartBroker(t))); len(got) > 0 {
		t.Errorf("a node without an archive reports %+v", got)
	}
	dir := filepath.Join(t.TempDir(), "mount")
	b := harness.StartBroker(t, archivingTo(dir)...)
	b.CreateTopic(t, "orders", 1, nil)
	op := operate(t, b)
	awaitItem := func(level verdict.Level, text string) {
		t.Helper()
		harness.Eventually(t, "the API says "+text, func() bool {
			got := items(op)
			return len(got) == 1 && got[0].Area == verdict.Archive && got[0].Level == level && strings.Contains(got[0].Detail, text)
		})
	}
	awaitItem(verdict.Warn, "no such file")
	must.NoError(t, os.Mkdir(dir, 0o700))
	awaitItem(verdict.Pass, "the archive reaches from")
}

func TestAnAdministratorCannotTurnTheArchiveOff(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t, archivingTo(t.TempDir())...)
	for _, change := range []kadm.AlterConfig{{Name: "archive.url", Value: new("")}, {Name: "archive.exclude", Value: new(".*")}} {
		for _, brokers := range [][]int32{nil, {1}} {
			done, err := b.Admin(t).AlterBrokerConfigs(harness.Context(t), []kadm.AlterConfig{change}, brokers...)
			if err != nil || len(done) != 1 || done[0].Err == nil {
				t.Errorf("a change of %s at the brokers %v: %+v, %v", change.Name, brokers, done, err)
			}
		}
	}
}

func TestRebuildOfThreeNodes(t *testing.T) {
	t.Parallel()
	dir, values := t.TempDir(), harness.Values("v", 20)
	lost := harness.StartCluster(t, 3, archivingTo(dir)...)
	lost.CreateTopic(t, "orders", []types.BrokerID{1, 2, 3}, nil)
	lost.ProduceAll(t, "orders", kgo.AllISRAcks(), values[:10]...)
	archived(t, dir)
	lost.Elect(t, "orders", 2, nil)
	lost.ProduceAll(t, "orders", kgo.AllISRAcks(), values[10:]...)
	commit(t, lost.Any().Admin(t), "readers", "orders", 15)
	archived(t, dir)
	lost.Stop(t)

	fresh := harness.StartCluster(t, 3, archivingTo(dir)...)
	operate(t, fresh.Any()).run("archive", "rebuild")
	fresh.AwaitISR(t, "orders", 1, 2, 3)
	fresh.AwaitEqual(t, "orders", 1, 2, 3)
	wantRestored(t, fresh.Any(), "orders", values)
	if got := committed(t, fresh.Any().Admin(t), "readers", "orders", 0); got != 15 {
		t.Errorf("the group is at %d", got)
	}
}

func TestAnArchivedTimeAfterAFailoverReplacesNothingAtTheSource(t *testing.T) {
	t.Parallel()
	dir, values := t.TempDir(), harness.Values("v", 5)
	src := harness.StartBroker(t)
	src.CreateTopic(t, "orders", 1, nil)
	src.Produce(t, "orders", 0, values...)
	standby := startStandby(t, archivingTo(dir, quickHistory()...)...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "orders", 0, 5)
	op := operate(t, standby)
	op.run("mirror", "failover", "m", "--yes")
	standby.Produce(t, "orders", 0, "only here")
	at := archived(t, dir)
	op.run("mirror", "failback", "m", "--rollback", "--yes")
	op.run("mirror", "wait", "m")
	op.run("mirror", "history", "m", "--purge", "orders", "--yes")
	if said := op.fails("mirror", "restore", "m", "--at", at, "--to-source", "--replace", "orders", "--yes"); !strings.Contains(said, "had been failed over then") {
		t.Errorf("the restore says:\n%s", said)
	}
	wantRestored(t, src, "orders", values)
}

func TestEveryPreviewSaysThatTransactionsMayNotBeWhole(t *testing.T) {
	t.Parallel()
	dir, src := t.TempDir(), harness.StartBroker(t)
	src.CreateTopic(t, "tx", 1, nil)
	writeTransactions(t, src)
	withoutPoints := harness.WithSetting("mirror.transaction.sample.ms", "0")
	standby := startStandby(t, archivingTo(dir, append(quickHistory(), withoutPoints)...)...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "tx", 0, 5)
	archived(t, dir)
	op, at := operate(t, standby), archived(t, dir)
	preview := func(op *operator, fromArchive bool, args ...string) {
		t.Helper()
		out, said, _ := op.try(append(args, "--at", at, "--dry-run")...) // the open transaction may block it
		text := strings.Join(strings.Fields(out+said), " ")
		if !strings.Contains(text, "Transactions may not be whole") || strings.Contains(text, "downloaded from the archive") != fromArchive {
			t.Errorf("%v says:\n%s%s", args, out, said)
		}
	}
	for _, fromArchive := range []bool{false, true} {
		if fromArchive {
			op.run("mirror", "history", "m", "--purge", "tx", "--yes")
		}
		preview(op, fromArchive, "mirror", "restore", "m", "--topic", "tx", "--prefix", "old.")
		preview(op, fromArchive, "mirror", "restore", "m", "--topic", "tx", "--prefix", "old.", "--to-source")
		preview(op, fromArchive, "mirror", "restore", "m", "--replace", "tx", "--to-source")
	}
	preview(operate(t, harness.StartBroker(t, archivingTo(dir)...)), false, "archive", "rebuild")
}
