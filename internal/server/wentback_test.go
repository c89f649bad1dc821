package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/backup"
	"tidemark/internal/storage/vfs"
)

// wentOnWithout has a node follow the metadata, puts the store back in silence by what that
// node did, and has another node take it past there. When that one has gone nobody is registered.
func wentOnWithout(t *testing.T, w *world) (followed meta.Revision) {
	t.Helper()
	closeNode(t, w.open())
	old := w.store.Backup()
	b := w.open()
	createTopic(t, b, "since", 1)
	followed = b.Image().Revision()
	closeNode(t, b)
	w.store.Restore(old)
	other := w.with("node.id=2")
	other.fs = vfs.NewMem()
	b = other.open()
	for i := 0; b.Image().Revision() <= followed+4; i++ {
		createTopic(t, b, fmt.Sprint("other-", i), 1)
	}
	closeNode(t, b)
	return followed
}

// The other history has passed this node's revision, and nobody is registered in it any more.
func TestAnotherPastIsNoticed(t *testing.T) {
	for name, compacted := range map[string]meta.Revision{"with the store's history": 0, "after its compaction": 1} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.store.Compact(wentOnWithout(t, w) + compacted)
			requireRollbackNoticed(t, w)
		})
	}
}

func requireRollbackNoticed(t *testing.T, w *world) {
	t.Helper()
	if _, err := w.try(); err == nil || !strings.Contains(err.Error(), "METADATA_WENT_BACK") {
		t.Fatalf("a start on rolled-back metadata: %v", err)
	}
}

// The node's checkpoint of the metadata revision is as old as the snapshot, as it is after a kill.
func TestARollbackIsNoticedWithoutACheckpoint(t *testing.T) {
	f := func(name string, snapshotWhileRunning bool) {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			closeNode(t, w.open())
			snapshot, checkpoint := w.store.Backup(), readFile(t, w, seenRevisionFile)
			b := w.open()
			if snapshotWhileRunning {
				snapshot = w.store.Backup()
				createTopic(t, b, "since", 1)
			}
			closeNode(t, b)
			w.store.Restore(snapshot)
			if err := vfs.WriteAtomic(w.fs, "/data/"+seenRevisionFile, checkpoint); err != nil {
				t.Fatal(err)
			}
			requireRollbackNoticed(t, w)
		})
	}
	f("a registration is lost", false)
	f("a topic is lost", true)
}

func TestTheNodeRecordIsRewrittenOnlyAfterAChange(t *testing.T) {
	b := newWorld(t).open()
	advance := func() meta.Revision {
		advanceNodeRecord(testContext(t), b)
		entry, _ := b.Image().NodeEntry(b.Config().NodeID)
		return entry.ModRevision
	}
	b.chores.close() // the schedule must not call it concurrently
	createTopic(t, b, "a", 1)
	created := b.Image().Revision()
	first := advance()
	if second := advance(); first < created || second != first {
		t.Errorf("the topic was created by revision %d; the record is at %d and then at %d", created, first, second)
	}
}

// The metadata does not know the node at all, which a rollback and `cluster forget` can both cause.
func TestANodeWithoutARecordDeletesNothing(t *testing.T) {
	w := newWorld(t)
	b := w.open()
	id, keys := createTopic(t, b, "a", 1), b.Image().Keys()
	mustAppend(t, mustPartition(t, b, "a", 0), "x")
	closeNode(t, b)
	lost := []meta.Op{meta.Delete(keys.Node(b.Config().NodeID)), meta.Delete(keys.Topic(id)), meta.Delete(keys.Name("a")), meta.Delete(keys.Partition(id, 0))}
	if _, err := w.store.Txn(testContext(t), metastore.Txn{Then: lost}); err != nil {
		t.Fatal(err)
	}
	closeNode(t, w.open())
	names, err := w.fs.List("/data")
	if err != nil || !slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, "-stray") }) {
		t.Errorf("the partition was not set aside: %v, %v", names, err)
	}
}

// TestTheSamePastIsTakenForIt: restarts, in any order, with topics made and deleted meanwhile.
func TestTheSamePastIsTakenForIt(t *testing.T) {
	w := newWorld(t)
	other := w.with("node.id=2")
	other.fs = vfs.NewMem()
	for i := range 4 {
		b := w.open()
		id := createTopic(t, b, fmt.Sprint("a-", i), 2)
		closeNode(t, b)
		closeNode(t, w.open()) // nothing happened but its own life
		b = other.open()
		createTopic(t, b, fmt.Sprint("b-", i), 1)
		if err := b.Topics().Delete(testContext(t), id); err != nil {
			t.Fatal(err)
		}
		closeNode(t, b)
	}
}

// A digest tells each partition's key, and both of its revisions.
func TestDigestTellsPartitions(t *testing.T) {
	w := newWorld(t)
	b := w.open()
	empty := b.Image().Digest()
	createTopic(t, b, "a", 2)
	made := b.Image()
	kvs, rev, err := w.store.Range(testContext(t), made.Keys().Root())
	if err != nil {
		t.Fatal(err)
	}
	again, _ := meta.Load(b.ClusterID(), kvs, rev)
	if made.Digest() == empty || again.Digest() != made.Digest() {
		t.Errorf("digests %x, %x, read again %x", empty, made.Digest(), again.Digest())
	}
	for i := range kvs {
		kvs[i].ModRevision++
	}
	moved, _ := meta.Load(b.ClusterID(), kvs, rev+1)
	if moved.Digest() == made.Digest() {
		t.Error("other revisions have the same digest")
	}
}

// TestALogKnowsTheStoresPast: a node that was killed before it could note how far it had
// followed the metadata. Its log knows of an election since.
func TestALogKnowsTheStoresPast(t *testing.T) {
	w := newWorld(t)
	b := w.open()
	createTopic(t, b, "a", 1)
	closeNode(t, b)
	old, noted := w.store.Backup(), readFile(t, w, seenRevisionFile)
	b = w.open()
	mustAppend(t, mustPartition(t, b, "a", 0), "x")
	closeNode(t, b)
	w.store.Restore(old)
	if err := vfs.WriteAtomic(w.fs, "/data/"+seenRevisionFile, noted); err != nil {
		t.Fatal(err)
	}
	_, err := w.try()
	if err == nil || !strings.Contains(err.Error(), "METADATA_WENT_BACK: the log of a-0 has leader epoch") {
		t.Fatalf("a start: %v", err)
	}
}

// TestARestoreIsNotedAtOnce: a node that is killed each time before it could note, the usual
// way, how far it has followed metadata that came from a backup.
func TestARestoreIsNotedAtOnce(t *testing.T) {
	w := newWorld(t)
	b := w.open()
	id := b.ClusterID()
	closeNode(t, b)
	never, noted := w.store.Backup(), readFile(t, w, seenRevisionFile)
	live := func() {
		t.Helper()
		closeNode(t, w.open())
		if err := vfs.WriteAtomic(w.fs, "/data/"+seenRevisionFile, noted); err != nil {
			t.Fatal(err)
		}
	}
	recoverAs := func(restore string) {
		t.Helper()
		if _, err := backup.Recover(testContext(t), w.store, id, restore, 1); err != nil {
			t.Fatal(err)
		}
	}
	refused := func(why string) {
		t.Helper()
		if _, err := w.try(); err == nil || !strings.Contains(err.Error(), "METADATA_WENT_BACK") || !strings.Contains(err.Error(), why) {
			t.Fatalf("a start: %v, want a refusal: %s", err, why)
		}
	}
	recoverAs("restore-1")
	first := w.store.Backup()
	for range 3 {
		live() // its own past is no other
	}
	w.store.Restore(first)
	refused("it was rolled back to an earlier state")
	other := w.with("node.id=2")
	other.fs = vfs.NewMem()
	b = other.open()
	for i := range 8 {
		createTopic(t, b, fmt.Sprint("other-", i), 1)
	}
	closeNode(t, b)
	refused("history differs from this directory's")
	w.store.Restore(never)
	refused("came from no backup")

	w.store.Restore(first)
	recoverAs("restore-2")
	closeNode(t, w.open()) // this one noted it
	noted = readFile(t, w, seenRevisionFile)
	second := w.store.Backup()
	recoverAs("restore-3")
	live()
	w.store.Restore(second)
	refused("came from restore restore-2, and this directory has followed a later one (restore-3)")
	recoverAs("restore-4")
	live()
}

func readFile(t *testing.T, w *world, name string) []byte {
	t.Helper()
	b, err := vfs.ReadFile(w.fs, "/data/"+name, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
