package vault

import (
	"bytes"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

func TestReturnedEntryIsProtectedUntilReplayed(t *testing.T) {
	fsys := vfs.NewMem()
	r := removal(t, fsys, segments(t, fsys))
	v := openVault(t, options(fsys))
	id, err := v.Keep(r)
	must(t, err)
	if e := only(t, v); e.IsProtected() {
		t.Fatal("an ordinary truncation is protected")
	}
	must(t, v.NoteAtKafka(id, AtKafka{TopicID: types.TopicID{1}, Map: meta.OffsetMap{{Above: 10, From: 10, To: 15}}}))
	r.At++
	_, err = v.Keep(r) // rewrites the manifest
	must(t, err)

	v = openVault(t, options(fsys))
	e := only(t, v)
	if !e.IsProtected() || e.KafkaOffset(9) != 9 || e.KafkaOffset(10) != 15 {
		t.Errorf("after a restart: %+v", e.AtKafka)
	}
	if manifest, err := vfs.ReadFile(fsys, e.dir+"/"+manifestFile, manifestLimit); err != nil || bytes.Contains(manifest, []byte("atKafka")) {
		t.Errorf("the manifest has changed its format: %s, %v", manifest, err)
	}
	must(t, vfs.WriteAtomic(fsys, e.dir+"/"+atKafkaFile, []byte("{")))
	v = openVault(t, options(fsys))
	if e := only(t, v); !e.IsProtected() {
		t.Error("a damaged file lifts the protection")
	}
	must(t, v.NoteReplay(id, Replay{Topic: "t"}))
	if e := only(t, v); e.IsProtected() {
		t.Error("a replayed entry is protected")
	}
}

func TestProtectedEntryDoesNotExpire(t *testing.T) {
	fsys := vfs.NewMem()
	o, now := options(fsys), start+1000
	o.MaxAge, o.Now = 500, func() types.Millis { return now }
	r := removal(t, fsys, segments(t, fsys))
	v := openVault(t, o)
	id, err := v.Keep(r)
	must(t, err)
	must(t, v.NoteAtKafka(id, AtKafka{TopicID: types.TopicID{1}}))
	now += 10_000
	if gone, err := v.PurgeExpired(); err != nil || len(gone) != 0 {
		t.Fatalf("while protected: purged %d entries, %v", len(gone), err)
	}
	must(t, v.NoteReplay(id, Replay{Topic: "t"}))
	if gone, err := v.PurgeExpired(); err != nil || len(gone) != 1 {
		t.Errorf("after a replay: purged %d entries, %v", len(gone), err)
	}
}
