package mirrorcmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
)

const mm2Example = `# two clusters
clusters = west, east
west.bootstrap.servers = w1:9092, w2:9092
east.bootstrap.servers = e1:9092
west->east.enabled = true
west->east.topics = orders.*, \
    payments
east->west.enabled = false
topics.exclude = .*\\.tmp
groups = shop-.*
replication.factor = 3
sync.group.offsets.enabled = true
sync.group.offsets.interval.seconds = 30
refresh.topics.interval.seconds = 60
emit.checkpoints.interval.seconds = 5
replication.policy.class = org.apache.kafka.connect.mirror.IdentityReplicationPolicy
sync.topic.acls.enabled = true
tasks.max = 8
west.security.protocol = SASL_PLAINTEXT
west.sasl.mechanism = PLAIN
west.sasl.jaas.config = org.apache.kafka.common.security.plain.PlainLoginModule required username="u" password="hush";
west.consumer.fetch.max.bytes = 1048576
west.producer.linger.ms = 5
transforms = mask
groups.exclude = tmp-.*
east->west.topics = other
`

func importText(t *testing.T, text, flow string) (*mm2Import, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "mm2.properties")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return importMM2(file, flow, "")
}

func TestImportMM2(t *testing.T) {
	imp, err := importText(t, mm2Example, "")
	if err != nil {
		t.Fatal(err)
	}
	s := imp.Spec
	if imp.Flow != "west->east" || s.Name != "west" || strings.Join(s.Bootstrap, " ") != "w1:9092 w2:9092" || s.Topics != "(?:orders.*)|(?:payments)" || s.Exclude != `.*\.tmp` || s.Groups != "shop-.*" {
		t.Errorf("%s: %+v", imp.Flow, s)
	}
	for key, want := range map[string]string{
		"mirror.group.sync.ms": "", "mirror.metadata.refresh.ms": "", "mirror.replication.factor": "3",
	} {
		if s.Settings[key] != want {
			t.Errorf("%s is %q, want %q", key, s.Settings[key], want)
		}
	}
	if s.ClientConfig["sasl.mechanism"] != "PLAIN" || s.ClientConfig["fetch.max.bytes"] != "1048576" || s.ClientConfig["linger.ms"] != "" {
		t.Errorf("client: %v", s.ClientConfig)
	}
	f := func(line int, key, fate string) {
		t.Helper()
		for _, l := range imp.Lines {
			if l.Line == line && l.Key == key {
				if l.Fate != fate || l.Why == "" {
					t.Errorf("line %d %s: %s (%s), want %s", line, key, l.Fate, l.Why, fate)
				}
				return
			}
		}
		t.Errorf("line %d %s isn't named", line, key)
	}
	f(6, "west->east.topics", mm2Carried)
	f(8, "east->west.enabled", mm2Other)
	f(15, "emit.checkpoints.interval.seconds", mm2Needless)
	f(17, "sync.topic.acls.enabled", mm2Carried)
	f(23, "west.producer.linger.ms", mm2Needless)
	f(24, "transforms", mm2Lost)
	f(25, "groups.exclude", mm2Lost)
	f(26, "east->west.topics", mm2Other)
	if strings.Contains(mm2TableText(t, imp), "hush") {
		t.Error("the table shows a password")
	}
}

func mm2TableText(t *testing.T, imp *mm2Import) string {
	t.Helper()
	var b strings.Builder
	if err := mm2Table(imp).Write(&b, true); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestImportMM2Refuses(t *testing.T) {
	f := func(text, flow, want string) {
		t.Helper()
		if _, err := importText(t, text, flow); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", flow, err, want)
		}
	}
	f("clusters = a, b\na.bootstrap.servers = x:1\n", "", "no flow is enabled")
	f("clusters = a, b\na->b.enabled = true\nb->a.enabled = true\n", "", "several flows")
	f("apiVersion: kafka.strimzi.io/v1beta2\nkind: KafkaMirrorMaker2\n", "", "does not read YAML")
	f("clusters = a, b\n", "a->c", "of the clusters a, b")
	f("clusters = a, b\n", "a->b", "no a.bootstrap.servers")
	f("clusters = a, b\na.bootstrap.servers = x:1\ntopics = (?!secret).*\n", "a->b", "line 3")
}

func TestImportMM2Defaults(t *testing.T) {
	imp, err := importText(t, "clusters = a, b\na.bootstrap.servers = x:1\n", "a->b")
	if err != nil {
		t.Fatal(err)
	}
	lost := 0
	for _, l := range imp.Lines {
		if l.Line == 0 && l.Fate == mm2Lost {
			lost++
		}
	}
	if lost != 2 || imp.lost() != 2 || imp.Spec.Exclude == "" {
		t.Errorf("%+v", imp)
	}
}

func TestImportMM2Settings(t *testing.T) {
	f := func(lines, key, fate, setting, want string) *mm2Import {
		t.Helper()
		imp, err := importText(t, "clusters = a, b\na.bootstrap.servers = x:1\n"+lines, "a->b")
		if err != nil {
			t.Fatal(err)
		}
		if err := imp.Spec.Check(config.Default().Mirror); err != nil {
			t.Errorf("%q: %v", lines, err)
		}
		if !slices.ContainsFunc(imp.Lines, func(l mm2Line) bool { return l.Key == key && l.Fate == fate }) {
			t.Errorf("%q: %s is not %s: %+v", lines, key, fate, imp.Lines)
		}
		if got := imp.Spec.Settings[setting]; !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%q: %s is %q, want %q", lines, setting, got, want)
		}
		return imp
	}
	const start, acls = "mirror.start.position", "mirror.acl.sync.ms"
	f("consumer.auto.offset.reset = latest", "consumer.auto.offset.reset", mm2Carried, start, "latest")
	f("a.consumer.auto.offset.reset = earliest\nconsumer.auto.offset.reset = latest", "consumer.auto.offset.reset", mm2Other, start, "earliest")
	f("a.consumer.auto.offset.reset = by_duration:PT1H", "a.consumer.auto.offset.reset", mm2Lost, start, "")
	f("a.auto.offset.reset = latest", "a.auto.offset.reset", mm2Needless, start, "")
	f("sync.topic.acls.interval.seconds = 3", "sync.topic.acls.interval.seconds", mm2Carried, acls, "3000")
	f("sync.topic.acls.interval.seconds = 60", "sync.topic.acls.interval.seconds", mm2Needless, acls, "")
	f("sync.topic.acls.enabled = false\nsync.topic.acls.interval.seconds = 60", "sync.topic.acls.interval.seconds", mm2Needless, acls, "-1")
	f(`config.properties.exclude = retention\\..*`, "config.properties.exclude", mm2Carried, "mirror.config.exclude", "retention.bytes,retention.ms,follower")
	const offsets = "sync.group.offsets.enabled"
	if groups := f(offsets+" = false\ngroups = billing", offsets, mm2Needless, start, "").Spec.Groups; groups != "billing" {
		t.Errorf("with MirrorMaker's default spelled out, the group filter is %q", groups)
	}
	f("use.defaults.from = source", "use.defaults.from", mm2Carried, start, "")
	f("refresh.topics.enabled = true", "refresh.topics.enabled", mm2Carried, start, "")
	for _, lines := range []string{"", "topics.exclude = tmp", "topics.exclude ="} {
		spec := f(lines, "topics.exclude", mm2Carried, start, "").Spec
		filter, err := mirrorconfig.NewFilter(&meta.MirrorRecord{Topics: spec.Topics, Exclude: spec.Exclude})
		if err != nil || filter.Topic("__canary") || filter.Topic("mm2-offsets.b.internal") || !filter.Topic("_schemas") {
			t.Errorf("%q excludes %q: %v", lines, spec.Exclude, err)
		} else if !filter.Topic("billing-internal") || !filter.Topic("billing.internal") ||
			filter.Topic("b.checkpoints.internal") || filter.Topic("orders.replica") == (lines == "") {
			t.Errorf("%q excludes other topics than MirrorMaker does: %q", lines, spec.Exclude)
		}
	}
}
