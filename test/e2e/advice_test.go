package e2e

import (
	"strings"
	"testing"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

func TestAStandbyWithTheSourcesClusterIDNamesTheSetting(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t)
	standby := startStandby(t, harness.WithSetting("cluster.id", source.ClusterID()))
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	harness.Eventually(t, "the mirror names the setting", func() bool {
		return strings.Contains(status(t, standby).Reason, "KAFKA_CLUSTER_ID")
	})
}
