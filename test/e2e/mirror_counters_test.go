package e2e

import (
	"testing"

	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
)

func TestMirrorCountersEndWithTheirTopic(t *testing.T) {
	t.Parallel()
	_, standby := withKeptCopy(t)
	if _, err := standby.Mirrors().DropKept(harness.Context(t), "m", mirrorstatus.RemovalRequest{}); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "only the batch of the live topic is counted", func() bool {
		return metric(t, standby, "tidemark_mirror_batches_total") == 1
	})
}
