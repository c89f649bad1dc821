package logdir

import (
	"strings"
	"testing"

	"tidemark/internal/broker/ids"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
)

func TestFolderPartition(t *testing.T) {
	f := func(name, topic string, partition int32, ok bool) {
		t.Helper()
		tp, got := ParsePartitionDir(name)
		if got != ok || ok && tp != (types.TopicPartition{Topic: topic, Partition: partition}) {
			t.Errorf("%s: %v, %v", name, tp, got)
		}
	}
	f("a-0", "a", 0, true)
	f("a-b-12", "a-b", 12, true)
	f("a", "", 0, false)
	f("-1", "", 0, false)
	f("a-01", "", 0, false)
	f("a-x", "", 0, false)
	f("a-0.0123-delete", "", 0, false)
	f("a-0.0123-stray", "", 0, false)
	f("a-4294967296", "", 0, false)
}

func TestForkFolders(t *testing.T) {
	id := meta.PartitionID{Topic: ids.Source(ids.System).FreshTopic(), Number: 12}
	if got, ok := parseForkFolder(forkFolder(id)); !ok || got != id {
		t.Errorf("%s: %v, %v", forkFolder(id), got, ok)
	}
	for _, name := range []string{"", ".fork", "a-0.fork", "a-0", forkFolder(id) + "x", strings.Replace(forkFolder(id), "12.", "012.", 1)} {
		if got, ok := parseForkFolder(name); ok {
			t.Errorf("%q is taken for %v", name, got)
		}
	}
	if _, ok := ParsePartitionDir(forkFolder(id)); ok {
		t.Error("a fork's folder is taken for a partition's")
	}
}

// TestAnEarlierRestoresNoteGoes: a full disk kept the later one from replacing it.
func TestAnEarlierRestoresNoteGoes(t *testing.T) {
	d := &Dir{FS: vfs.NewMem(), Path: "/data"}
	if err := d.FS.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	if err := d.writeEntered(seenMark{restore: "restore-1", revision: 5}); err != nil {
		t.Fatal(err)
	}
	d.swept.Store(true)
	now := seenMark{restore: "restore-2", revision: 9}
	if err := d.writeSeen(now); err != nil {
		t.Fatal(err)
	}
	again := &Dir{FS: d.FS, Path: "/data"}
	if err := again.readSeen(); err != nil || again.entered.restore != "" || again.hasLeft(now) {
		t.Errorf("%v; the note of a restore before: %+v", err, again.entered)
	}
}

func TestLastEpoch(t *testing.T) {
	disk, id := vfs.NewMem(), types.TopicID{2}
	putFile(t, disk, "/data/a-0/partition.metadata", log.FormatPartitionMetadata(id))
	putFile(t, disk, "/data/a-0/leader-epoch-checkpoint", []byte("0\n2\n0 0\n3 5\n"))
	// Another topic's folder, and a file that can't be read, say nothing.
	d := &Dir{FS: disk, Path: "/data"}
	if e, ok := d.readLastEpoch("/data/a-0", &log.Preread{}), d.isOfTopic("a-0", id); !ok || e != 3 {
		t.Errorf("epoch %d, %v", e, ok)
	}
	if d.isOfTopic("a-0", types.TopicID{1}) {
		t.Error("another topic's history is taken for this one's")
	}
	if err := vfs.WriteAtomic(disk, "/data/a-0/leader-epoch-checkpoint", []byte("nonsense")); err != nil {
		t.Fatal(err)
	}
	if d.readLastEpoch("/data/a-0", &log.Preread{}) != types.NoLeaderEpoch {
		t.Error("nonsense is taken for a history")
	}
}

// A full directory accepts writes again only when a whole batch fits.
func TestLacksRoom(t *testing.T) {
	disk := faultfs.New(vfs.NewMem())
	if err := disk.MkdirAll("/data"); err != nil {
		t.Fatal(err)
	}
	d := &Dir{FS: disk, Path: "/data"}
	d.MarkFull()
	disk.SetSpace(100)
	if d.LacksRoom() == nil {
		t.Error("100 bytes count as enough space")
	}
	disk.SetSpace(1 << 30)
	d.room.looked.Store(0)
	if err := d.LacksRoom(); err != nil {
		t.Error(err)
	}
}
