package vault

import (
	"bytes"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

func TestAnEntryRemembersThatItBelongsAtKafka(t *testing.T) {
	fsys := vfs.NewMem()
	r := removal(t, fsys, segments(t, fsys))
	v := openVault(t, options(fsys))
	id, err := v.Keep(r)
	must(t, err)
	must(t, v.NoteAtKafka(id, AtKafka{TopicID: types.TopicID{1}, Map: meta.OffsetMap{{Above: 10, From: 10, To: 15}}}))
	r.At++
	_, err = v.Keep(r) // rewrites the manifest
	must(t, err)

	v = openVault(t, options(fsys))
	e := only(t, v)
	if e.KafkaOffset(9) != 9 || e.KafkaOffset(10) != 15 {
		t.Errorf("after a restart: %+v", e.AtKafka)
	}
	manifest, err := vfs.ReadFile(fsys, e.dir+"/"+manifestFile, manifestLimit)
	if err != nil || bytes.Contains(manifest, []byte("atKafka")) || bytes.Contains(manifest, []byte("state")) {
		t.Errorf("the manifest has changed its format: %s, %v", manifest, err)
	}
	must(t, vfs.WriteAtomic(fsys, e.dir+"/"+atKafkaFile, []byte("{")))
	v = openVault(t, options(fsys))
	if e := only(t, v); e.AtKafka == nil {
		t.Error("a damaged file counts as absent, which lifts the protection")
	}
}

func TestOnlyAnEntryThatIsKnownToBeUnneededExpires(t *testing.T) {
	purged := map[State]int{"": 0, StateOwed: 0, StateProtected: 0, StateVerified: 0, StateReplayed: 1, StateSaved: 1}
	for state, want := range purged {
		fsys := vfs.NewMem()
		o := options(fsys)
		o.MaxAge, o.Now, o.StateOf = 500, func() types.Millis { return start + 10_000 }, nil
		if state != "" {
			o.StateOf = func(*Entry) State { return state }
		}
		r := removal(t, fsys, segments(t, fsys))
		v := openVault(t, o)
		_, err := v.Keep(r)
		must(t, err)
		if gone, err := v.PurgeExpired(); err != nil || len(gone) != want {
			t.Errorf("state %q: purged %d entries, %v", state, len(gone), err)
		}
	}
}
