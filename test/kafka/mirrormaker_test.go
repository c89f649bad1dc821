//go:build kafka

package kafka_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/ports"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/haproxy"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// TestMirrorMakerFollowsTheAdvice takes a MirrorMaker 2 that feeds a third cluster through a failover that loses records
// which it has copied, and through a return.
func TestMirrorMakerFollowsTheAdvice(t *testing.T) {
	tier.Long(t)
	t.Run("append without a hook", func(t *testing.T) {
		f := newFeed(t, false)
		f.failOver()
		f.goBack("translate its offsets", "--append", "busy", "--append", "quiet", "--no-deliver")
		f.translate()
		f.resumeAt(f.kafka)
	})
	t.Run("guest with a hook", func(t *testing.T) {
		f := newFeed(t, true)
		f.failOver()
		f.goBack("MirrorMaker 2 copies the delivered records", "--broker-config", f.source.Node(1).PropsFile())
		for _, topic := range feedTopics {
			f.want[topic] = append(f.want[topic], f.want[topic][feedMirrored:][:feedTail]...)
		}
		f.resumeAt(f.kafka)
	})
}

const (
	feedMirrored, feedTail = 1000, 50
	feedOffsets            = "mm2-offsets.src.internal"
)

// The topic "busy" outgrows its lost tail before MirrorMaker starts again, and "quiet" gets no record until then.
var feedTopics = []string{"busy", "quiet"}

// feed is a MirrorMaker 2 that copies from the primary to a third cluster.
type feed struct {
	*roundTrip
	source *cluster.Cluster
	third  string
	routed string // the address that a route hook moves, if there is one
	dir    string
	maker  *process.Process
	want   map[string][]string // the third cluster's values, by the source's topic
}

func newFeed(t *testing.T, hasHook bool) *feed {
	libs := os.Getenv("TIDEMARK_MIRRORMAKER_LIBS")
	if libs == "" {
		t.Fatal("TIDEMARK_MIRRORMAKER_LIBS is not set: run `make kafka LONG=1 F=TestMirrorMaker`")
	}
	f := &feed{dir: t.TempDir(), want: map[string][]string{}, third: cluster.Start(t, cluster.Options{}).Bootstrap()}
	var options cluster.Options
	if hasHook {
		f.routed = fmt.Sprint("127.0.0.1:", ports.Free(t))
		options.Relayed = []string{f.routed}
	}
	f.source = cluster.Start(t, options)
	f.roundTrip = newRoundTrip(t, f.source.Bootstrap(), 1)
	if hasHook {
		route := haproxy.Route{Listen: f.routed, Source: f.source.Node(1).Relayed, Standby: []string{f.here}}
		hook := haproxy.Start(t, "standby", []haproxy.Route{route}).Hook()
		returnCase{roundTrip: f.roundTrip}.restartWith("mirror.route.hook="+hook, "mirror.route.addresses="+f.routed)
	}
	f.maker = &process.Process{Bin: "java", LogFile: filepath.Join(f.dir, "mm2.log"), Args: []string{
		"-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(libs, "*"),
		"org.apache.kafka.connect.mirror.MirrorMaker", filepath.Join(f.dir, "mm2.properties"),
	}}
	t.Cleanup(func() {
		f.maker.End(syscall.SIGKILL)
		if t.Failed() {
			t.Log(f.maker.LogEnd(8000))
		}
	})
	return f
}

// start runs MirrorMaker against a cluster, or against the routed address. The timeouts only shorten the test.
func (f *feed) start(bootstrap string) {
	if f.routed != "" {
		bootstrap = f.routed
	}
	lines := []string{
		"clusters=src,dst", "src.bootstrap.servers=" + bootstrap, "dst.bootstrap.servers=" + f.third,
		"src->dst.enabled=true", "src->dst.topics=" + strings.Join(feedTopics, ","), "replication.factor=1",
		"offset.storage.partitions=3", "status.storage.partitions=1", "plugin.discovery=service_load",
		"admin.timeout.ms=5000", "scheduled.rebalance.max.delay.ms=0",
	}
	for _, topic := range []string{
		"config.storage", "offset.storage", "status.storage",
		"checkpoints.topic", "heartbeats.topic", "offset-syncs.topic",
	} {
		lines = append(lines, topic+".replication.factor=1")
	}
	must.NoError(f.t, os.WriteFile(filepath.Join(f.dir, "mm2.properties"), []byte(strings.Join(lines, "\n")), 0o600))
	must.NoError(f.t, f.maker.Start())
}

func (f *feed) stop() {
	began := time.Now()
	f.maker.End(syscall.SIGTERM)
	f.t.Logf("MirrorMaker has stopped after %s", time.Since(began).Round(time.Second))
}

// produce writes records that the third cluster must get once. Their keys and values are unique.
func (f *feed) produce(bootstrap, topic string, n int) {
	var records []*kgo.Record
	for range n {
		value := fmt.Sprint(len(f.want[topic]))
		f.want[topic] = append(f.want[topic], value)
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(value), Value: []byte(value)})
	}
	must.NoError(f.t, kclient.Produce(f.ctx, bootstrap, records))
}

// requireCopied waits for each topic's newest record, and compares everything up to it.
func (f *feed) requireCopied() {
	f.t.Helper()
	for topic, want := range f.want {
		var got []string
		eventually(f.t, 3*time.Minute, "the third cluster has the newest record of "+topic, func() error {
			records, err := kclient.Read(f.ctx, f.third, kclient.Written, []string{"src." + topic})
			got = nil
			for _, r := range records {
				got = append(got, string(r.Value))
			}
			if err == nil && !slices.Contains(got, want[len(want)-1]) {
				err = fmt.Errorf("it has %d of %d records", len(got), len(want))
			}
			return err
		})
		if !slices.Equal(got, want) {
			f.t.Fatalf("the third cluster has %d records of %s, want %d; after the mirrored ones, it has %q",
				len(got), topic, len(want), got[min(len(got), feedMirrored):])
		}
	}
}

// resumeAt starts MirrorMaker at a new primary, and checks that it continues exactly.
func (f *feed) resumeAt(bootstrap string) {
	f.t.Helper()
	f.produce(bootstrap, "busy", 4*feedTail)
	f.start(bootstrap)
	f.requireCopied()
	f.produce(bootstrap, "quiet", 10)
	f.requireCopied()
}

func (f *feed) failOver() {
	for _, topic := range feedTopics {
		createTopic(f.ctx, f.t, client(f.t, f.kafka), topic, 1, 1)
		f.produce(f.kafka, topic, feedMirrored)
	}
	f.start(f.kafka)
	f.requireCopied()
	f.mirror("create", "--source", f.kafka)
	f.awaitStandby(f.kafka, append([]string{"mm2-offset-syncs.dst.internal"}, feedTopics...)...)
	f.mirror("pause")
	for _, topic := range feedTopics {
		f.produce(f.kafka, topic, feedTail)
	}
	f.requireCopied()
	f.source.Kill(1)
	f.mirror("resume")

	preview := f.expect(0, "If MirrorMaker 2 copies from the source, stop it",
		"mirror", "failover", "standby", "--dry-run")
	f.t.Log("\n" + preview)
	requireOneScreen(f.t, preview)
	f.stop()
	f.mirror("failover", "--yes")
	commands := regexp.MustCompile(`(?m)^ +(kafka-console-|tidemark mirror positions ).*`).FindAllString(preview, -1)
	f.paste(strings.NewReplacer("TARGET", f.third, "ALIAS", "src").Replace(strings.Join(commands, "\n")))
	f.resumeAt(f.here)
}

// paste runs printed commands in a shell that has Tidemark and Kafka's console tools.
func (f *feed) paste(commands string) {
	const programs = `
		tidemark() { "$BIN" "$@"; }
		tool() { java -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off -cp "$LIBS/*" "$@"; }
		kafka-console-consumer.sh() { tool org.apache.kafka.tools.consumer.ConsoleConsumer "$@"; }
		kafka-console-producer.sh() { tool org.apache.kafka.tools.ConsoleProducer "$@"; }
	`
	cmd := exec.CommandContext(f.ctx, "bash", "-ec", programs+commands)
	cmd.Env = append(os.Environ(), "BIN="+f.nodes[0].Bin, "LIBS="+cluster.Libs(f.t),
		"TIDEMARK_API=http://"+f.nodes[0].http)
	cmd.Dir = f.dir
	out, err := cmd.CombinedOutput()
	f.t.Logf("%s\n%s", commands, out)
	must.NoError(f.t, err)
}

// goBack returns to Kafka by a preview that gives the advice.
func (f *feed) goBack(advice string, flags ...string) {
	f.source.Restart(1)
	f.stop()
	var preview string
	eventually(f.t, 2*time.Minute, "a plan without blockers", func() error {
		_, out, said := f.nodes[0].tidemark(append([]string{"mirror", "return", "standby", "--dry-run"}, flags...)...)
		preview = out + said
		if printed(preview, "mirror return") == nil || strings.Contains(preview, "BLOCKED") {
			return fmt.Errorf("%s", preview)
		}
		return nil
	})
	f.t.Log("\n" + preview)
	for _, text := range []string{"If MirrorMaker 2 copies from this cluster, stop it", advice} {
		if !strings.Contains(strings.Join(strings.Fields(preview), " "), text) {
			f.t.Fatalf("the preview does not say %q", text)
		}
	}
	f.t.Log("\n" + f.expect(0, "is the primary", append(printed(preview, "mirror return"), "--yes")...))
}

// translate replaces each of MirrorMaker's offsets as the return's preview says.
func (f *feed) translate() {
	records, err := kclient.Read(f.ctx, f.third, kclient.Committed, []string{feedOffsets})
	must.NoError(f.t, err)
	for _, topic := range feedTopics {
		var newest *kgo.Record
		for _, r := range records {
			key := string(r.Key)
			if strings.Contains(key, "MirrorSourceConnector") && strings.Contains(key, `"`+topic+`"`) {
				newest = r
			}
		}
		if newest == nil {
			f.t.Fatalf("MirrorMaker has stored no offset of %s", topic)
		}
		var stored struct{ Offset int64 }
		must.NoError(f.t, json.Unmarshal(newest.Value, &stored))
		var translation status.Translation
		out := f.mirror("translate", fmt.Sprintf("%s:0:%d", topic, stored.Offset+1), "-o", "json")
		must.NoError(f.t, json.Unmarshal([]byte(out), &translation))
		value := fmt.Appendf(nil, `{"offset":%d}`, translation.Offsets[0].KafkaOffset-1)
		record := &kgo.Record{Topic: feedOffsets, Partition: newest.Partition, Key: newest.Key, Value: value}
		must.NoError(f.t, kclient.Produce(f.ctx, f.third, []*kgo.Record{record}))
	}
}
