package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

func TestTheLongestRetentionOfTheSourcesBrokersApplies(t *testing.T) {
	t.Parallel()
	const month, hour = "2592000000", "3600000"
	source := harness.StartCluster(t, 2, harness.WithSetting("log.retention.ms", month))
	short := source.Nodes[1]
	alterConfig(t, short.Client(t), kmsg.ConfigResourceTypeBroker, "1", "log.retention.ms", hour, nil)
	source.CreateTopic(t, "orders", []types.BrokerID{1, 2}, nil)
	standby := startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{short.Addr}})
	awaitTopicSetting(t, standby, "orders", "retention.ms", month, false)
	awaitNote(t, standby, verdict.Warn, "differ in log.retention.ms ("+month+" on 2; "+hour+" on 1)")

	// Now only the broker with the short retention describes topics.
	source.Nodes[2].Stop(t)
	source.AwaitISR(t, "orders", 1)
	source.CreateTopic(t, "later", []types.BrokerID{1}, nil)
	awaitTopicSetting(t, standby, "later", "retention.ms", month, false)
	alterConfig(t, short.Client(t), kmsg.ConfigResourceTypeTopic, "orders", "segment.ms", hour, nil)
	awaitTopicSetting(t, standby, "orders", "segment.ms", hour, true)
	awaitTopicSetting(t, standby, "orders", "retention.ms", month, false)
}
