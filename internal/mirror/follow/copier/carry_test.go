package copier

import (
	"testing"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/mirrortest"
)

// truncatedLog notes whether the offsets of groups are to follow a truncation.
type truncatedLog struct {
	host.Owned
	log           *log.Log
	lowersOffsets bool
}

func (o *truncatedLog) Log() *log.Log { return o.log }
func (o *truncatedLog) Refresh()      {}
func (o *truncatedLog) CutMade()      { o.lowersOffsets = true }

func TestABatchAcrossTheLogStartLowersNoGroup(t *testing.T) {
	for _, isRebase := range []bool{true, false} {
		l, _, err := log.Open(log.Options{FS: vfs.NewMem(), Dir: "t-0", Config: log.DefaultConfig(), LogStart: 7})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(l.CloseUnclean)
		set, owned := newTestSet(t, mirrortest.NewNode(t, 1), nil), &truncatedLog{log: l}
		c := &Copier{link: set.link, set: set}
		err = c.onLog(owned, core.Restart{At: 3, Cause: core.CauseRestart, IsRebase: isRebase}, nil, nil)
		if err != nil || l.View().LogEnd != 3 || owned.lowersOffsets == isRebase {
			t.Errorf("rebase %t: the log ends at %d, and lowers offsets: %t, %v", isRebase, l.View().LogEnd, owned.lowersOffsets, err)
		}
	}
}
