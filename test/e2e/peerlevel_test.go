package e2e

import (
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/server"
	"tidemark/test/fixture/harness"
)

func TestASwitchoverAndAFailbackRejectAnOldPeer(t *testing.T) {
	t.Parallel()
	features := meta.SupportedFeatures()
	features[meta.FeatureMetadata] = meta.LevelRange{Min: 1, Max: 11}
	source, standby := harness.StartBroker(t, harness.WithOptions(server.Options{Features: features})), startStandby(t)
	source.CreateTopic(t, "t", 1, nil)
	source.Produce(t, "t", 0, "a")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "t", 0, 1)
	op := operate(t, standby)
	const rejection = "the other cluster is at level 11"
	harness.Eventually(t, "the switchover is rejected", func() bool {
		return strings.Contains(op.fails("mirror", "switchover", "m", "--yes"), rejection)
	})
	source.Produce(t, "t", 0, "not fenced")
	op.run("mirror", "failover", "m", "--yes")
	requireText(t, op.fails("mirror", "failback", "m", "--rollback", "--yes"), rejection)
}
