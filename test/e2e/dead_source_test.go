package e2e

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestReportsWithDeadSource(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	source.CreateTopic(t, "a", 1, nil)
	source.Produce(t, "a", 0, "one")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "a", 0, 1)
	awaitFeatures := func(dated bool) {
		harness.Eventually(t, "the features item", func() bool {
			check, err := standby.Mirrors().Check(harness.Context(t), "m")
			must.NoError(t, err)
			return slices.ContainsFunc(check.Items, func(item verdict.Note) bool {
				return item.Area == verdict.Features && item.Level == verdict.Pass && strings.Contains(item.Detail, "last checked") == dated
			})
		})
	}
	awaitFeatures(false)
	source.Stop(t)
	awaitFeatures(true)
	op := operate(t, standby)
	for name, want := range map[string]int{"m": 3, "no-such-mirror": 1} {
		if _, said, code := op.try("mirror", "verify", name); code != want {
			t.Errorf("verify %s: exit %d, want %d: %s", name, code, want, said)
		}
	}
}
