package log

import (
	"errors"
	"io/fs"
	"testing"

	"tidemark/internal/core/epoch"
	"tidemark/internal/storage/vfs"

	"tidemark/internal/storage/log/dirfiles"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestJournalForgetsARecreatedPartition(t *testing.T) {
	disk := memFS(t)
	o := options(disk)
	journal, err := dirfiles.OpenJournal(disk, "d")
	noError(t, err)
	o.Journal = journal
	l, _ := mustOpen(t, o)
	noError(t, errors.Join(l.AssignEpoch(7), l.SetTimelineCheckpoint([]byte("old"))))
	_, err = l.Delete()
	noError(t, err)
	mustOpen(t, o)
	for _, file := range []string{epoch.CheckpointFile, TimelineFile} {
		got, err := dirfiles.ReadCheckpoint(disk.CrashClone(vfs.CrashConfig{}), testDir, file)
		if !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s of the deleted log survived: %q, %v", file, got, err)
		}
	}
}
