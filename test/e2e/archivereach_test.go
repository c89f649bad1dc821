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
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

func rehearsingFrom(dir string) []harness.Option {
	return archivingTo(dir, harness.WithSetting("archive.read.only", "true"))
}

func wantPhrases(t *testing.T, text string, phrases ...string) {
	t.Helper()
	for _, phrase := range phrases {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), phrase) {
			t.Errorf("no %q in:\n%s", phrase, text)
		}
	}
}

func archiveIDs(dir string) (ids []string) {
	entries, _ := os.ReadDir(dir) // the callers compare the result
	for _, e := range entries {
		ids = append(ids, e.Name())
	}
	return ids
}

// packsWith returns the packs that hold what write adds, and nothing else.
func packsWith(t *testing.T, dir string, write func()) []string {
	list := func() []string {
		archived(t, dir)
		packs, _ := filepath.Glob(filepath.Join(dir, "*", "packs", "*.pack")) // a valid pattern
		return packs
	}
	before := list()
	write()
	return slices.DeleteFunc(list(), func(name string) bool { return slices.Contains(before, name) })
}

func losePacks(t *testing.T, packs []string) {
	for _, name := range packs {
		must.NoError(t, os.Remove(name))
	}
}

func TestRebuildWithHoles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	lost := harness.StartCluster(t, 3, archivingTo(dir)...)
	lost.CreateTopic(t, "orders", []types.BrokerID{1, 2, 3}, nil)
	write := func() { lost.ProduceAll(t, "orders", kgo.AllISRAcks(), "lost", "lost") }
	packs := packsWith(t, dir, write)
	lost.ProduceAll(t, "orders", kgo.AllISRAcks(), "kept")
	packs = append(packs, packsWith(t, dir, write)...)
	lost.Stop(t)
	losePacks(t, packs)

	single := operate(t, harness.StartBroker(t, rehearsingFrom(dir)...))
	wantPhrases(t, single.fails("archive", "rebuild", "--dry-run"),
		"has lost up to 4 records", "orders-0 (0 to 1), orders-0 (3 to 4)", "--accept-holes", "fewer replicas", "oldest restore point")
	fresh := harness.StartCluster(t, 3, rehearsingFrom(dir)...)
	op := operate(t, fresh.Any())
	wantPhrases(t, op.fails("archive", "rebuild"), filepath.Base(packs[0]), "--accept-holes")
	var r reports.Rebuild
	op.json(&r, "archive", "rebuild", "--accept-holes")
	if len(r.Holes) != 2 || r.Holes[0].To != 2 || r.Holes[1].From != 3 {
		t.Errorf("%+v", r)
	}
	fresh.AwaitISR(t, "orders", 1, 2, 3)
	fresh.ProduceAll(t, "orders", kgo.AllISRAcks(), "new")
	fresh.AwaitEqual(t, "orders", 1, 2, 3)
	wantAtOffsets(t, fresh.Any(), "orders", "2 kept", "5 new")
	if ids := archiveIDs(dir); len(ids) != 1 {
		t.Errorf("the rehearsal has written to the bucket: %v", ids)
	}
}

func wantAtOffsets(t *testing.T, b *harness.Broker, topic string, want ...string) {
	t.Helper()
	var got []string
	cl := b.Client(t, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for _, r := range kclient.Poll(harness.Context(t), t, cl, len(want)) {
		got = append(got, fmt.Sprintf("%d %s", r.Offset, r.Value))
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s has %q, want %q", topic, got, want)
	}
}

func TestAReplacedStandbyRestoresFromTheOldArchive(t *testing.T) {
	t.Parallel()
	dir, src := t.TempDir(), harness.StartBroker(t)
	src.CreateTopic(t, "orders", 1, nil)
	src.Produce(t, "orders", 0, "a")
	commit(t, src.Admin(t), "readers", "orders", 1)
	old := startStandby(t, archivingTo(dir, quickHistory()...)...)
	mirrorOf(t, old, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, old, "orders", 0, 1)
	here := old.Admin(t)
	harness.Eventually(t, "the group is here", func() bool { return committed(t, here, "readers", "orders", 0) == 1 })
	write := func(value string) { awaitEnd(t, old, "orders", 0, src.Produce(t, "orders", 0, value)+1) }
	packs := packsWith(t, dir, func() { write("b") })
	write("c")
	at, id := archived(t, dir), archiveIDs(dir)[0]
	old.Stop(t)
	src.Produce(t, "orders", 0, "bad")
	commit(t, src.Admin(t), "readers", "orders", 4)

	standby := startStandby(t, archivingTo(dir, quickHistory()...)...)
	op := operate(t, standby)
	if err := standby.Mirrors().Create(harness.Context(t),
		mirrorconfig.Spec{Name: "new", Bootstrap: []string{src.Addr}}); err != nil {
		t.Fatal(err)
	}
	op.run("mirror", "start", "new")
	op.run("mirror", "wait", "new")
	wantPhrases(t, op.fails("mirror", "restore", "new", "--at", at, "--prefix", "old."), "--archive", id+" (from 20",
		"with 1 topic: orders")
	wantPhrases(t, op.fails("mirror", "restore", "new", "--at", at, "--prefix", "old.", "--archive", "../"+id),
		"choose one of these")
	wantPhrases(t, op.fails("mirror", "restore", "typo", "--at", at, "--prefix", "old.", "--archive", id), "under mirror m")
	restore := func(more ...string) []string {
		return append([]string{"mirror", "restore", "new", "--at", at, "--archive", id, "--yes"}, more...)
	}
	op.run(restore("--prefix", "old.")...)
	wantRestored(t, standby, "old.orders", []string{"a", "b", "c"})
	op.run(restore("--to-source", "--group", "readers")...)
	if got := committed(t, src.Admin(t), "readers", "orders", 0); got != 1 {
		t.Errorf("the group is at %d", got)
	}
	op.run(restore("--to-source", "--replace", "orders")...)
	wantRestored(t, src, "orders", []string{"a", "b", "c"})

	losePacks(t, packs)
	wantPhrases(t, op.fails(restore("--to-source", "--replace", "orders", "--accept-holes")...),
		"The source may have the records")
	said, _ := op.run(restore("--to-source", "--prefix", "rest.", "--accept-holes")...)
	wantPhrases(t, said, "orders-0 (1 to 1)")
	wantAtOffsets(t, src, "rest.orders", "0 a", "2 c")
}

func TestTopicsOfNoMirrorAreRestored(t *testing.T) {
	t.Parallel()
	dir, src, values := t.TempDir(), harness.StartBroker(t), harness.Values("v", 3)
	src.CreateTopic(t, "orders", 1, nil)
	b := startStandby(t, archivingTo(dir, quickHistory()...)...)
	b.CreateTopic(t, "local", 1, nil)
	b.Produce(t, "local", 0, values...)
	op, at := operate(t, b), archived(t, dir)
	op.run("mirror", "restore", "any", "--at", at, "--archive", archiveIDs(dir)[0], "--prefix", "alone.")
	wantRestored(t, b, "alone.local", values)
	op.run("mirror", "restore", "any", "--prefix", "alone.", "--discard", "--yes")

	mirrorOf(t, b, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, b, "orders", 0, 0)
	op.run("mirror", "restore", "m", "--at", archived(t, dir), "--topic", "local", "--prefix", "named.")
	wantRestored(t, b, "named.local", values)

	op.run("mirror", "failover", "m", "--yes")
	historyOf(op) // records the failover now
	op.run("mirror", "restore", "m", "--at", archived(t, dir), "--prefix", "primary.")
	wantRestored(t, b, "primary.local", values)
}

func allowReading(t *testing.T, b *harness.Broker, principal string) {
	rule := kadm.NewACLs().Allow(principal).AllowHosts("*").Topics("daily").Operations(kadm.OpRead).
		ResourcePatternType(kadm.ACLPatternLiteral)
	if done, err := b.Admin(t).CreateACLs(harness.Context(t), rule); err != nil || done[0].Err != nil {
		t.Fatal(err, done)
	}
}

func TestRebuildShowsWhatItChanges(t *testing.T) {
	t.Parallel()
	dir, ctx := t.TempDir(), harness.Context(t)
	secured := archivingTo(dir, harness.WithSetting("authorizer", "acl"), harness.WithSetting("super.users", "User:ANONYMOUS"))
	lost := harness.StartBroker(t, append(secured, harness.WithSetting("log.retention.check.interval.ms", "3600000"))...)
	done, err := lost.Admin(t).AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("-1")}})
	if err != nil || done[0].Err != nil {
		t.Fatal(err, done)
	}
	for topic, configs := range map[string]map[string]string{"forever": nil, "daily": {"retention.ms": "86400000"}} {
		lost.CreateTopic(t, topic, 1, configs)
		producer := lost.Client(t)
		for _, days := range []int{-30, -30, -30, 0} {
			if err := producer.ProduceSync(ctx, &kgo.Record{Topic: topic, Timestamp: time.Now().AddDate(0, 0, days)}).
				FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	commit(t, lost.Admin(t), "readers", "daily", 1)
	allowReading(t, lost, "User:alice")
	archived(t, dir)
	id, size := archiveIDs(dir)[0], len(lost.LogBytes(t, "daily", 0))
	lost.Stop(t)

	fresh := harness.StartBroker(t, secured...)
	allowReading(t, fresh, "User:bob")
	op := operate(t, fresh)
	_, said := op.run("archive", "rebuild", "--dry-run", "-o", "wide")
	wantPhrases(t, said, "forever: retention.ms: 604800000 -> -1", `daily: group "readers" gets a position`, "User:alice",
		"keeps what it has", "User:bob", fmt.Sprintf("need %d B of disk", 2*size), "--archive "+id)
	op.run("archive", "rebuild")
	commit(t, fresh.Admin(t), "readers", "daily", 2)
	if err := os.Mkdir(filepath.Join(dir, "1-another"), 0o700); err != nil { // the topics know which archive is theirs
		t.Fatal(err)
	}
	_, said = op.run("archive", "rebuild", "--restore-retention", "--dry-run", "-o", "wide")
	wantPhrases(t, said, "daily: retention deletes up to 3 records", `group "readers" has not read up to 1 record`,
		"daily: retention.ms: -1 -> 86400000", fmt.Sprintf("up to %d B of records", size/4*3))
	op.run("archive", "rebuild", "--restore-retention", "--yes")
	if strings.Contains(said, "forever") || retentionOf(t, fresh, "forever") != "-1" ||
		retentionOf(t, fresh, "daily") != "86400000" {
		t.Errorf("the topics do not have the lost cluster's retention:\n%s", said)
	}
}
