package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/mirror/mirrorconfig"
	reports "tidemark/internal/mirror/status"
	"tidemark/test/fixture/copier"
	"tidemark/test/fixture/harness"
)

// awaitResults waits until the last application of a pipeline has made progress.
func awaitResults(t *testing.T, b *harness.Broker) {
	t.Helper()
	admin := b.Admin(t)
	before := committed(t, admin, "exact", "middle", 0)
	harness.Eventually(t, "the pipeline runs", func() bool { return committed(t, admin, "exact", "middle", 0) > before+100 })
}

// requireContinuation restores a time that has a consistent point, and lets a pipeline finish on the copy.
func requireContinuation(t *testing.T, b *harness.Broker, prefix string, when func() string) {
	t.Helper()
	op, at := operate(t, b), ""
	var r reports.Restore
	restore := func(more ...string) {
		op.json(&r, append([]string{"mirror", "restore", "m", "--at", at, "--topic", "[a-z]+", "--prefix", prefix}, more...)...)
	}
	harness.Eventually(t, "a consistent point is stored", func() bool {
		at = when()
		restore("--dry-run")
		t.Log(r.Warnings)
		return !strings.Contains(strings.Join(r.Warnings, " "), "applications may repeat")
	})
	restore()
	inputs, err := copier.Pipeline{Prefix: prefix, Seeds: []string{b.Addr}}.Continue(harness.Context(t), t)
	if err != nil || inputs < 50 {
		t.Errorf("%s has %d inputs: %v", prefix, inputs, err)
	}
}

func TestApplicationsContinueFromARestore(t *testing.T) {
	t.Parallel()
	protocols(t, func(t *testing.T, opts ...kgo.Opt) {
		dir, src := t.TempDir(), harness.StartBroker(t, fewOffsets)
		for _, topic := range copier.PipelineTopics {
			src.CreateTopic(t, topic, 2, nil)
		}
		standby := startStandby(t, slices.Concat(quickHistory(),
			archivingTo(dir, fewOffsets, harness.WithSetting("mirror.transaction.sample.ms", "20")))...)
		mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
		op, apps := operate(t, standby), copier.Pipeline{Seeds: []string{src.Addr}, Options: opts}
		stopFeed, stopApps := apps.Feed(t), apps.Start(t)
		awaitResults(t, standby)
		requireContinuation(t, standby, "history.", func() string { return moment(t, op) })
		stopFeed()
		stopApps()
		op.run("mirror", "failover", "m", "--consistent", "--yes")
		apps.Seeds = []string{standby.Addr}
		apps.Feed(t)
		apps.Start(t)
		awaitResults(t, standby)
		requireContinuation(t, standby, "archive.", func() string { return archived(t, dir) })
	})
}
