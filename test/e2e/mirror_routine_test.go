package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
)

func awaitEventKind(t *testing.T, standby *harness.Broker, kind string) {
	t.Helper()
	harness.Eventually(t, "the event "+kind, func() bool {
		return slices.ContainsFunc(standby.Mirrors().Events(), func(e mirrorstatus.Event) bool { return e.Kind == kind })
	})
}

func TestRetentionOvertakesTheFirstCopy(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	source.CreateTopic(t, "t", 1, nil)
	writer := source.Client(t, kgo.ProducerBatchCompression(kgo.NoCompression()))
	produceTo(t, writer, "t", 0, slices.Repeat([]string{strings.Repeat("x", 100_000)}, 100)...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr},
		Settings: map[string]string{"mirror.total.throttle.bytes.per.second": "200000"}})
	harness.Eventually(t, "the copy has begun", func() bool { return statusOf(t, standby, "t", 0).End > 0 })

	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 99, -1)
	if _, err := source.Admin(t).DeleteRecords(harness.Context(t), offsets); err != nil {
		t.Fatal(err)
	}
	awaitEnd(t, standby, "t", 0, 100)
	awaitEventKind(t, standby, string(core.GapAccepted))
}

func TestTopicChurnNeedsNoOperator(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	source.CreateTopic(t, "lasting", 1, nil)
	mirrorOf(t, standby, mirrorconfig.Spec{
		Bootstrap: []string{source.Addr}, Settings: map[string]string{"mirror.kept.retention.ms": "0"},
	})
	harness.Eventually(t, "the standby is ready", func() bool {
		check, err := standby.Mirrors().Check(harness.Context(t), "m")
		return err == nil && check.Ready
	})
	for i := range 2 {
		topic := fmt.Sprint("scratch", i)
		source.CreateTopic(t, topic, 1, nil)
		source.Produce(t, topic, 0, "v")
		awaitEnd(t, standby, topic, 0, 1)
		if _, err := source.Admin(t).DeleteTopic(harness.Context(t), topic); err != nil {
			t.Fatal(err)
		}
		if check, err := standby.Mirrors().Check(harness.Context(t), "m"); err != nil || !check.Ready {
			t.Errorf("after a deletion: %v, %+v", err, check.Failures())
		}
	}
	awaitEventKind(t, standby, eventlog.KeptCopyDropped)
	harness.Eventually(t, "only the lasting topic is left", func() bool {
		left := status(t, standby).Partitions
		return len(left) == 1 && left[0].Topic == "lasting"
	})
}
