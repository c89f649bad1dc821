package meta_test

import (
	"errors"
	"testing"

	"tidemark/internal/core/meta"
)

func TestReloadComparesTheRevisionsOfKeys(t *testing.T) {
	node := func(written meta.Revision) []meta.KV {
		return []meta.KV{{Key: meta.KeysOf("c").Node(1), Value: meta.NodeRecord{ID: 1}.Encode(), CreateRevision: 2, ModRevision: written}}
	}
	for _, c := range []struct {
		name      string
		old, next []meta.KV
		wentBack  bool
		confirmed meta.Revision
	}{
		{"unchanged", node(5), node(5), false, 5},
		{"rewritten", node(5), node(500), false, 5},
		{"deleted", node(5), nil, false, 0},
		{"older", node(5), node(3), true, 0},
		{"revived", nil, node(3), true, 0},
	} {
		old, _ := meta.Load("c", c.old, 10)
		next, _, err := old.Reload(c.next, 1000)
		if errors.Is(err, meta.ErrWentBack) != c.wentBack || err == nil && old.Confirmed(next, 1) != c.confirmed {
			t.Errorf("%s: confirmed up to %d: %v", c.name, old.Confirmed(next, 1), err)
		}
	}
}
