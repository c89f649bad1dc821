package logdir

import (
	"errors"
	"testing"

	"tidemark/internal/storage/vfs"
)

// A migration's revision is followed at once, while logs may still await their recovery.
func TestHadFollowedIgnoresThePresentRun(t *testing.T) {
	d := &Dir{FS: vfs.NewMem(), Path: "d"}
	err := errors.Join(d.FS.MkdirAll(d.Path), d.writeSeen(seenMark{revision: 5}), d.readSeen(), d.writeSeen(seenMark{revision: 9}))
	if err != nil || !d.HadFollowed(5) || d.HadFollowed(6) {
		t.Errorf("it had followed up to %d: %v", d.seenAtOpen, err)
	}
}
