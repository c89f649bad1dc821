package mirror

import (
	"errors"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/mirrortest"
)

func TestDeleteWithStaleImageKeepsMirrorInUse(t *testing.T) {
	n := mirrortest.NewNode(t, 1)
	keys := n.Image().Keys()
	n.Put(t, keys.Mirror("new"), meta.MirrorRecord{Name: "new", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}}.Encode())
	stale := n.Image()
	rec, rev := stale.Partition(mirrortest.TopicID, 0)
	joined, key := rec.Clone(), keys.Partition(mirrortest.TopicID, 0)
	joined.Mirror.Name = "new"
	if _, err := n.Apply(meta.Plan{Why: "join", If: []meta.Compare{meta.ModRevisionIs(key, rev)}, Then: []meta.Op{meta.Put(key, joined.Encode())}}); err != nil {
		t.Fatal(err)
	}
	n.SetImage(stale)
	m := newTestMirrors(t, host.Options{Node: n})
	if err := m.Delete(t.Context(), "new"); !errors.Is(err, status.ErrState) {
		t.Errorf("delete: %v", err)
	}
	if e, ok := n.Image().Mirror("new"); !ok || e.Record.Want != meta.WantRunning {
		t.Error("the mirror no longer runs")
	}
}
