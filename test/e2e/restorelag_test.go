package e2e

import (
	"strings"
	"testing"

	"tidemark/internal/core/standby/restorepoint"
	reports "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
)

func TestARestoreSetsGroupsBackAsFarAsItsPartitionsLagged(t *testing.T) {
	t.Parallel()
	s := startSplitSource(t, 1)
	s.loseLink(t, 0)
	node := s.standby.Nodes[1]
	op := operate(t, node)
	harness.Eventually(t, "the history has the outage", func() bool {
		return strings.Contains(strings.Join(previewNow(t, op, "--topic", "out").Warnings, " "), "out-0")
	})
	s.ahead.Add(int64(10 * restorepoint.MaxRewind))
	s.process(t, 50, 60)
	var at string
	harness.Eventually(t, "the history continues after the clock's jump", func() bool {
		at = reports.TimeText(historyOf(op).To)
		_, _, code := op.try("mirror", "restore", "m", "--at", at, "--prefix", "old.", "--dry-run")
		return code == 0
	})
	said := terminal(t, node)(0, "", "mirror", "restore", "m", "--at", at, "--prefix", "old.", "--topic", "in", "--topic", "out")
	if offset := committed(t, node.Admin(t), "old.copier", "old.in", 0); offset != 20 || strings.Contains(said, "may skip") {
		t.Errorf("the group is at %d, and its output ends at 20:\n%s", offset, said)
	}
}
