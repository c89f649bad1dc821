package server

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"testing"

	"tidemark/internal/core/epoch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
)

func TestAServedEpochSurvivesAPowerLoss(t *testing.T) {
	w := newWorld(t)
	disk := w.fs.(*vfs.Mem)
	for restart := range 3 {
		watched, open := faultfs.New(disk), faultfs.NewGate()
		open.Release()
		journalWrites := watched.Inject(faultfs.Rule{Kinds: faultfs.Write, Pattern: dirfiles.JournalFile + "*", Gate: open})
		w.fs = watched
		b := w.open()
		if restart == 0 {
			createTopic(t, b, "a", 1)
		}
		p := mustPartition(t, b, "a", 0)
		eventually(t, "the partition is served", func() bool { _, err := p.LeaderEpoch(); return err == nil })
		disk = disk.CrashClone(vfs.CrashConfig{})
		served, _ := p.LeaderEpoch()
		text, err := dirfiles.ReadCheckpoint(disk, "/data/a-0", epoch.CheckpointFile)
		if string(text) != fmt.Sprintf("0\n1\n%d 0\n", served) {
			t.Errorf("serving epoch %d, but the disk has %q, %v", served, text, err)
		}
		closeNode(t, b)
		if journalWrites.Fired() == 0 {
			t.Error("the journal was not written")
		}
	}
}

// bulkDisk adds SyncAll to the crash model. Its syncs bypass the injected faults.
type bulkDisk struct {
	*faultfs.FS
	disk *vfs.Mem
}

func (d bulkDisk) SyncAll(dirs []string) bool {
	var files []string
	for _, dir := range dirs {
		names, _ := d.disk.List(dir)
		for _, name := range names {
			if info, err := d.disk.Stat(path.Join(dir, name)); err == nil && !info.IsDir {
				files = append(files, path.Join(dir, name))
			}
		}
	}
	return vfs.SyncPaths(d.disk, files, dirs) == nil
}

func TestACleanStopLeavesKafkaFilesWithoutSyncingEach(t *testing.T) {
	const partitions = 8
	w := newWorld(t)
	disk := w.fs.(*vfs.Mem)
	bulk := bulkDisk{faultfs.New(disk), disk}
	w.fs = bulk
	b := w.open()
	createTopic(t, b, "a", partitions)
	for i := range int32(partitions) {
		mustAppend(t, mustPartition(t, b, "a", i), "x")
	}
	bulk.Inject(faultfs.Rule{Kinds: faultfs.Sync, Pattern: "/data/a-*/*"})
	closeNode(t, b)
	disk = disk.CrashClone(vfs.CrashConfig{})
	if _, err := disk.Stat("/data/" + dirfiles.JournalFile); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the journal remains: %v", err)
	}
	if _, err := disk.Stat("/data/" + dirfiles.CleanShutdownFile); err != nil {
		t.Error(err)
	}
	for i := range partitions {
		r, err := log.VerifyDir(disk, fmt.Sprint("/data/a-", i))
		if err != nil || len(r.Problems) > 0 || r.LogEnd != 1 || len(r.Epochs) != 1 {
			t.Errorf("partition %d: %+v, %v", i, r, err)
		}
	}
}
