package e2e

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/mirror/mirrorconfig"
	reports "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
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

func TestARestoreFromTheArchiveSetsGroupsBackBeyondAMinute(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := startSplitSource(t, 1, archivingTo(dir)...)
	archived(t, dir)
	s.ahead.Add(int64(2 * restorepoint.Margin)) // the groups are older than the margin by which a restore goes back
	s.awaitCaughtUp(t, 20)
	caughtUp := reports.TimeText(s.now())
	harness.Eventually(t, "the archive has that time", func() bool { return archived(t, dir) > caughtUp })
	s.loseLink(t, 0)
	s.ahead.Add(int64(2 * restorepoint.MaxRewind))
	s.process(t, 50, 60)
	s.ahead.Add(int64(2 * restorepoint.MaxRewind))
	node, late := s.standby.Nodes[1], s.now()
	var at string
	harness.Eventually(t, "the archive has the long outage", func() bool {
		at = archived(t, dir)
		return at > reports.TimeText(late)
	})
	said := terminal(t, node)(0, "", "mirror", "restore", "m", "--at", at, "--prefix", "old.", "--archive", archiveIDs(dir)[0])
	if offset := committed(t, node.Admin(t), "old.copier", "old.in", 0); offset != 20 {
		t.Errorf("the group is at %d, and its output ends at 20:\n%s", offset, said)
	}
}

func TestARestoreSetsNoGroupBackBeforeItsFirstCommit(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := startSplitSource(t, 1, archivingTo(dir)...)
	awaitArchived := func() (at string) {
		polled := s.now()
		s.awaitProgress(t, "the history has the offsets", func(p setback.Progress) bool { return p.Copied > polled+500 })
		now := reports.TimeText(s.now())
		harness.Eventually(t, "the archive has that time", func() bool {
			at = archived(t, dir)
			return at > now
		})
		return at
	}
	awaitArchived()
	s.ahead.Add(int64(2 * restorepoint.Margin))
	awaitArchived()
	s.loseLink(t, 0)
	var at string
	for _, offset := range []int64{30, 45} {
		commit(t, s.near.Admin(t), "new", "in", offset)
		awaitGroupAt(t, s.standby.Any(), "new", "in", offset)
		at = awaitArchived()
	}
	node := s.standby.Nodes[1]
	for prefix, flags := range map[string][]string{"history.": nil, "archive.": {"--archive", archiveIDs(dir)[0]}} {
		said := terminal(t, node)(0, "", append([]string{"mirror", "restore", "m", "--at", at, "--prefix", prefix}, flags...)...)
		if offset := committed(t, node.Admin(t), prefix+"new", prefix+"in", 0); offset != 30 {
			t.Errorf("%snew is at %d:\n%s", prefix, offset, said)
		}
		requireText(t, said, "no further than their first commit")
	}
}

func TestARestoreFromAHistoryThatBeganDuringALagSkipsNothing(t *testing.T) {
	t.Parallel()
	src, standby := harness.StartBroker(t, fewOffsets), startStandby(t, quickHistory()...)
	src.CreateTopic(t, "in", 1, nil)
	src.CreateTopic(t, "out", 1, nil)
	src.Produce(t, "in", 0, harness.Values("order", 30)...)
	for range 30 {
		src.Produce(t, "out", 0, rand.Text()+strings.Repeat(rand.Text(), 1000))
	}
	commit(t, src.Admin(t), "copier", "in", 30)
	slow := map[string]string{"mirror.throttle.bytes.per.second": "1000", "mirror.partition.fetch.bytes": "1024"}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}, Settings: slow})
	op := operate(t, standby)
	harness.Eventually(t, "the history has the topics", func() bool { return len(historyOf(op).Topics) == 2 })
	harness.Eventually(t, "the preview restarts the group", func() bool {
		return strings.Contains(strings.Join(previewNow(t, op).Warnings, " "), "Groups therefore start at the log start")
	})
}

func TestARestoreNamesAPartitionThatTheMirrorMayNotRead(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t, harness.WithSetting("authorizer", "acl"), harness.WithSetting("allow.everyone.if.no.acl.found", "true"))
	standby := startStandby(t, quickHistory()...)
	src.CreateTopic(t, "out", 1, nil)
	src.Produce(t, "out", 0, "a")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "out", 0, 1)
	allButRead := kadm.NewACLs().Topics("out").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:*").
		Operations(kadm.OpWrite, kadm.OpDescribeConfigs)
	_, err := src.Admin(t).CreateACLs(t.Context(), allButRead)
	must.NoError(t, err)
	src.Produce(t, "out", 0, "b")
	op := operate(t, standby)
	harness.Eventually(t, "the preview says that records can be missing", func() bool {
		return strings.Contains(strings.Join(previewNow(t, op).Warnings, " "), "out-0 (it was not being copied)")
	})
}
