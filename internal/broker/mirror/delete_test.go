package mirror

import (
	"errors"
	"log/slog"
	"testing"

	"tidemark/internal/core/meta"
)

func TestDeleteWithStaleImageKeepsMirrorInUse(t *testing.T) {
	n := newPaperNode(t, 1)
	keys := n.Image().Keys()
	n.put(t, keys.Mirror("new"), meta.MirrorRecord{Name: "new", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}}.Encode())
	stale := n.Image()
	rec, rev := stale.Partition(paperTopic, 0)
	joined, key := rec.Clone(), keys.Partition(paperTopic, 0)
	joined.Mirror.Name = "new"
	if _, err := n.commit(meta.Plan{Why: "join", If: []meta.Compare{meta.ModRevisionIs(key, rev)}, Then: []meta.Op{meta.Put(key, joined.Encode())}}); err != nil {
		t.Fatal(err)
	}
	n.image = stale
	m := &Mirrors{o: Options{Node: n}, log: slog.New(slog.DiscardHandler), ctx: t.Context()}
	if err := m.Delete(t.Context(), "new"); !errors.Is(err, ErrState) {
		t.Errorf("delete: %v", err)
	}
	if e, ok := n.Image().Mirror("new"); !ok || e.Record.Want != meta.WantRunning {
		t.Error("the mirror no longer runs")
	}
}
