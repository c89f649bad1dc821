package e2e

import (
	"testing"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

func TestAStandbyThatAdvertisesAnotherClusterIsNotReady(t *testing.T) {
	t.Parallel()
	source, other := harness.StartBroker(t), harness.StartBroker(t)
	for address, finding := range map[string]string{source.Addr: "is the source's", other.Addr: "leads to another cluster"} {
		standby := startStandby(t, harness.WithSetting("advertised.listeners", "PLAINTEXT://"+address))
		mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
		awaitNote(t, standby, verdict.Fail, "advertises "+address+", which "+finding)
	}
}
