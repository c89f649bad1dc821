package e2e

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/operator/cli"
	"tidemark/internal/operator/compare"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

var eagerRetention = harness.WithSetting("log.retention.check.interval.ms", "20")

// produceAged writes 100 records stamped 30 days ago.
func produceAged(t *testing.T, b *harness.Broker, topic string) {
	t.Helper()
	var records []*kgo.Record
	for _, v := range harness.Values("old", 100) {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(v), Timestamp: time.Now().AddDate(0, 0, -30)})
	}
	must.NoError(t, b.Client(t).ProduceSync(harness.Context(t), records...).FirstErr())
}

// commandAt returns a function that runs a command line and requires its exit code and some of its output.
func commandAt(t *testing.T, address string) func(line string, code int, says ...string) {
	return func(line string, code int, says ...string) {
		t.Helper()
		var out bytes.Buffer
		got := cli.Main(harness.WithAddresses(strings.Fields(line), "--api", "http://"+address),
			cli.Streams{In: strings.NewReader(""), Out: &out, Err: &out})
		if got != code || slices.ContainsFunc(says, func(s string) bool { return !strings.Contains(strings.Join(strings.Fields(out.String()), " "), s) }) {
			t.Fatalf("%s: exit %d, want %d and %q:\n%s", line, got, code, says, &out)
		}
	}
}

// awaitRetention returns after a whole retention pass: it has emptied a local topic twice.
func awaitRetention(t *testing.T, b *harness.Broker, topic string) {
	t.Helper()
	b.CreateTopic(t, topic, 1, map[string]string{"retention.ms": "604800000"})
	for _, end := range []int64{100, 200} {
		produceAged(t, b, topic)
		awaitLogStart(t, b.Admin(t), topic, end)
	}
}

func awaitLogStart(t *testing.T, adm *kadm.Client, topic string, want int64) {
	t.Helper()
	harness.Eventually(t, "the log start of "+topic, func() bool {
		starts, err := adm.ListStartOffsets(harness.Context(t), topic)
		o, ok := starts.Lookup(topic, 0)
		return err == nil && ok && o.Err == nil && o.Offset == want
	})
}

func TestStandbyDeletesOnlyWhatTheSourceDeletes(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t, harness.WithSetting("log.retention.hours", "2160"), harness.WithSetting("log.retention.check.interval.ms", "86400000"))
	standby, archive := startStandby(t, eagerRetention), startStandby(t, eagerRetention)
	source.CreateTopic(t, "inherited", 1, nil)
	source.CreateTopic(t, "overdue", 1, map[string]string{"retention.ms": "1000"})
	produceAged(t, source, "inherited")
	produceAged(t, source, "overdue")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Exclude: "before"})
	mirrorOf(t, archive, mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Settings: map[string]string{"mirror.retention.ms": "-1"}})
	awaitEnd(t, standby, "inherited", 0, 100)
	awaitEnd(t, standby, "overdue", 0, 100)
	awaitEnd(t, archive, "overdue", 0, 100)
	awaitRetention(t, standby, "before")
	starts := func(b *harness.Broker, want [2]types.Offset) {
		t.Helper()
		if got := [2]types.Offset{statusOf(t, b, "inherited", 0).Start, statusOf(t, b, "overdue", 0).Start}; got != want {
			t.Fatalf("log starts %v, want %v", got, want)
		}
	}
	starts(standby, [2]types.Offset{0, 0})

	if _, err := source.Admin(t).DeleteRecords(harness.Context(t), kadm.Offsets{"overdue": {0: {Topic: "overdue", At: 100}}}); err != nil {
		t.Fatal(err)
	}
	awaitLogStart(t, standby.Admin(t), "overdue", 100)
	produceAged(t, source, "overdue")
	awaitEnd(t, standby, "overdue", 0, 200)
	awaitEnd(t, archive, "overdue", 0, 200)
	starts(archive, [2]types.Offset{0, 0})
	commandAt(t, serveAPI(t, archive).Addr())("mirror verify m", 0, "Verdict: complete", "because of mirror.retention.ms")

	commandAt(t, serveAPI(t, standby).Addr())("mirror failover m --yes", 0)
	awaitRetention(t, standby, "after")
	starts(standby, [2]types.Offset{0, 200})
}

func TestLostOldestRecordsAreReportedAndRefetched(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	source := harness.StartBroker(t, harness.WithSetting("log.retention.ms", "-1"))
	var nodes []*harness.Process
	for id := 1; id <= 3; id++ {
		var first *harness.Process
		if id > 1 {
			first = nodes[0]
		}
		nodes = append(nodes, harness.NewProcess(t, id, first, "log.retention.check.interval.ms=20", "mirror.metadata.refresh.ms=100", "mirror.config.sync.ms=100", "mirror.group.sync.ms=100"))
		if err := nodes[id-1].Start(harness.Program{Name: "test", Levels: meta.SupportedFeatures()[meta.FeatureMetadata]}); err != nil {
			t.Fatal(err)
		}
	}
	topics, run := []string{"a", "b", "c"}, commandAt(t, nodes[0].HTTP)
	for _, topic := range topics {
		source.CreateTopic(t, topic, 1, nil)
		produceAged(t, source, topic)
	}
	run("mirror create m -c mirror.retention.ms=3600000 -c mirror.replication.factor=2 --source "+source.Addr, 0)
	for _, topic := range topics {
		awaitLogStart(t, nodes[0].Admin(), topic, 100)
		source.Produce(t, topic, 0, "new")
	}
	run("mirror wait m", 0, "Verdict: complete", "300 older records left out")
	run("mirror verify m", 0, "because of mirror.retention.ms")

	run("mirror alter m -c mirror.retention.ms=-2 --yes", 0)
	harness.Eventually(t, "the records count as missing", func() bool {
		st, err := nodes[0].API().Status(harness.Context(t), "m")
		return err == nil && st.Loss.Records == 300
	})
	run("mirror check m", 3, "Verdict: incomplete", "up to 300 records below the log start", "tidemark mirror refetch m")
	run("mirror verify m", 3, "offsets 0 to 99 are at the source")
	run("mirror wait m --timeout 1s", 3)
	run("mirror drill m friday", 0, "At most 300 records", "Verdict: incomplete")
	run("mirror failover m --topic c --yes", 0, "At most 100 records", "LOSS: ", "may lack records")

	run("mirror refetch m", 0, "restored")
	run("mirror refetch m --dry-run", 0, "No replica")
	source.Produce(t, "a", 0, "newer")
	run("mirror wait m", 0)
	run("mirror check m", 0, "Verdict: complete")
	run("mirror verify m", 0)
	awaitLogStart(t, nodes[0].Admin(), "a", 0)
	checkEqual(t, source.Client(t), nodes[0].Client(), compare.Options{}, "a", "b")

	source.Stop(t)
	run("mirror check m", 3, "Verdict: unknown")
	run("mirror failover m --yes", 0, "Made 3 partitions writable", "c-0: the source has up to 100 records", "may lack records")
	st, err := nodes[0].API().Status(harness.Context(t), "m")
	if err != nil || st.Loss.Records != 100 {
		t.Fatalf("the loss after the failover is %+v, want 100 records: %v", st.Loss, err)
	}
}
