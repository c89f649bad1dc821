package renumber

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vfs"
)

func TestTableTakesAboutAByteForEachTransaction(t *testing.T) {
	const transactions = 100_000
	disk, r := vfs.NewMem(), rand.New(rand.NewPCG(1, 0))
	table := open(disk, meta.ReturnPartition{}).Table
	for range transactions {
		must(0, table.add(table.End.Local+1))
		for range r.IntN(10) {
			must(0, table.add(table.End.Local))
		}
	}
	if len(table.runs) > 2*blockBytes || table.size > transactions*3/2 {
		t.Errorf("%d bytes in memory and %d on disk", len(table.runs), table.size)
	}
	must(0, table.Sync())
	if got := open(disk.CrashClone(vfs.CrashConfig{}), meta.ReturnPartition{}).Table.End; got != table.End {
		t.Errorf("after a crash it ends at %v, want %v", got, table.End)
	}
}

func TestDamagedTableKeepsItsBeginning(t *testing.T) {
	disk := vfs.NewMem()
	table := open(disk, meta.ReturnPartition{}).Table
	for i := range types.Offset(3) {
		must(0, errors.Join(table.add(10*i+9), table.Sync()))
	}
	whole := must(vfs.ReadFile(disk, table.path, 1<<20))
	for i := range whole {
		flipped := slices.Clone(whole)
		flipped[i] ^= 0x80
		for _, damaged := range [][]byte{whole[:i], flipped} {
			must(0, vfs.WriteAtomic(disk, table.path, damaged))
			blocks := types.Offset(i / (len(whole) / 3))
			if got := open(disk, meta.ReturnPartition{}).Table.End; got != (Point{10 * blocks, blocks}) {
				t.Fatalf("damage at byte %d: it ends at %v", i, got)
			}
		}
	}
	if _, err := table.Translate([]types.Offset{25}); err == nil {
		t.Error("a table that was damaged while it was open still translates")
	}
}

func TestStoredOffsetsAreTranslatedAfterLaterOperations(t *testing.T) {
	// Kafka had a tail from 10 to 13. The local records 11 and 15 follow it.
	plan := meta.ReturnPartition{Begin: 13, Map: meta.OffsetMap{{Above: 10, From: 10, To: 13}}, Verified: 20}
	plan.DenseEnd = 15
	store, rec := Store{vfs.NewMem(), "/renumbered"}, &meta.MirrorRecord{}
	table := open(store.FS, plan).Table
	must(0, errors.Join(table.add(11), table.add(15), table.Sync()))
	rec.NoteRenumbered(&meta.Return{ID: "series", Topics: []meta.ReturnTopic{
		{Name: "t", ID: types.TopicID{1}, ClientTopic: meta.ClientTopic{Renumber: true}, Partitions: []meta.ReturnPartition{plan}},
	}})
	for offset, want := range map[types.Offset]types.Offset{4: 4, 10: 10, 11: 13, 12: 14, 15: 14, 16: 15, 17: 15} {
		if got := must(store.Translate(rec, []status.StoredOffset{{Topic: "t", Offset: offset}})); got[0].KafkaOffset != want {
			t.Errorf("%d becomes %d, want %d", offset, got[0].KafkaOffset, want)
		}
	}
	for _, o := range []status.StoredOffset{{Topic: "u"}, {Topic: "t", Partition: 1}, {Topic: "t", Offset: -1},
		{Topic: "t", Offset: 18}} {
		if _, err := store.Translate(rec, []status.StoredOffset{o}); !errors.Is(err, mirrorconfig.ErrSpec) {
			t.Errorf("%+v: %v", o, err)
		}
	}
	asked := []status.StoredOffset{{Topic: "t", Offset: 12}}
	holder := must(store.Translate(rec, asked))
	must(0, store.Prune(func() *meta.Image { return meta.Empty("c") }))
	other := must(store.Translate(rec, asked))
	if Combine(other, nil, nil) == nil {
		t.Errorf("without the table: %+v", other)
	}
	if err := Combine(other, [][]status.TranslatedOffset{holder}, nil); err != nil || other[0].KafkaOffset != 14 {
		t.Errorf("with another node's table: %+v, %v", other, err)
	}
}
