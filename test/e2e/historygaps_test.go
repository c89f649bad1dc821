package e2e

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	reports "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
)

// timeAfter returns the time that lies d ahead, once it has passed.
func timeAfter(t *testing.T, d time.Duration) string {
	t.Helper()
	at := time.Now().Add(d)
	harness.Eventually(t, "the time has passed", func() bool { return time.Since(at) > time.Millisecond })
	return reports.TimeText(types.Millis(at.UnixMilli()))
}

func TestATimeAtWhichTheStandbyWasDownIsRejected(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t)
	src.CreateTopic(t, "orders", 1, nil)
	values := harness.Values("v", 20)
	src.Produce(t, "orders", 0, values[:10]...)
	standby := startStandby(t, quickHistory()...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "orders", 0, 10)
	standby.Stop(t)
	src.Produce(t, "orders", 0, values[10:]...)
	commit(t, src.Admin(t), "readers", "orders", 19)
	at := timeAfter(t, 200*time.Millisecond)
	standby = standby.Restart(t)
	op := operate(t, standby)
	harness.Eventually(t, "the gap has ended", func() bool { gaps := historyOf(op).Gaps; return len(gaps) > 0 && gaps[len(gaps)-1].To > 0 })

	nearest := regexp.MustCompile(`the standby was down; the nearest known times are (\S+Z) and (\S+Z)`)
	var times []string
	for _, args := range [][]string{{"--prefix", "old."}, {"--to-source", "--replace", "orders"}, {"--to-source", "--group", "readers"}, {"--to-source", "--acls"}} {
		says := op.fails(append([]string{"mirror", "restore", "m", "--at", at, "--yes"}, args...)...)
		if times = nearest.FindStringSubmatch(strings.Join(strings.Fields(says), " ")); times == nil {
			t.Fatalf("%v says %s", args, says)
		}
	}
	op.run("mirror", "restore", "m", "--at", times[1], "--prefix", "before.")
	wantRestored(t, standby, "before.orders", values[:10])
	op.run("mirror", "restore", "m", "--at", times[2], "--prefix", "after.", "--dry-run")
	for _, command := range []string{"history", "check"} {
		out, errs, _ := op.try("mirror", command, "m")
		if said := strings.Join(strings.Fields(out+errs), " "); !strings.Contains(said, "(the standby was") {
			t.Errorf("mirror %s does not show the gap: %s", command, said)
		}
	}
}

// filesWith lists the files under a directory that contain a text.
func filesWith(dir, text string) (names []string) {
	_ = filepath.WalkDir(dir, func(name string, _ fs.DirEntry, _ error) error { // files come and go
		if data, _ := os.ReadFile(name); bytes.Contains(data, []byte(text)) {
			names = append(names, name)
		}
		return nil
	})
	return names
}

func TestAPurgeLeavesNoByteOnAnyNode(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t)
	c := harness.StartCluster(t, 3, append(quickHistory(), harness.WithSetting("log.retention.check.interval.ms", "3600000"))...)
	mirrorOf(t, c.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	op := operate(t, c.Nodes[1])
	for _, topic := range []string{"dropped", "emptied"} {
		src.CreateTopic(t, topic, 1, nil)
		src.Produce(t, topic, 0, "secret of "+topic)
		for _, b := range c.Nodes {
			harness.Eventually(t, "every replica has committed the record", func() bool {
				p, ok := b.PartitionByName(topic, 0)
				return ok && p.Log() != nil && p.Log().View().HighWatermark == 1
			})
			if len(filesWith(b.Dir, "secret of "+topic)) == 0 {
				t.Fatal("the record cannot be found on disk")
			}
		}
	}
	moment(t, op)
	deleteRecordsOf(t, src, "emptied", 1)
	if _, err := src.Admin(t).DeleteTopic(harness.Context(t), "dropped"); err != nil {
		t.Fatal(err)
	}
	awaitChange(t, op, "RECORDS_DELETED")
	awaitChange(t, op, "TOPIC_DELETED")
	op.run("mirror", "drop-kept", "m", "--yes")
	for _, topic := range []string{"dropped", "emptied"} {
		op.run("mirror", "history", "m", "--purge", topic, "--yes")
		for id, b := range c.Nodes {
			if names := filesWith(b.Dir, "secret of "+topic); len(names) > 0 {
				t.Errorf("node %d still has the record of %s in %v", id, topic, names)
			}
		}
	}
}
