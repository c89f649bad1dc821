package metadata

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/mem"
)

func TestReplacedMetadataIsNotApplied(t *testing.T) {
	key := meta.KeysOf("c").Cluster()
	for name, op := range map[string]meta.Op{
		"deleted":  meta.Delete(key),
		"restored": meta.Put(key, meta.ClusterRecord{ID: "c", Restore: &meta.Restore{ID: "r"}}.Encode()),
	} {
		for _, reloads := range []bool{false, true} {
			ctx, cancel := context.WithCancel(t.Context())
			store := mem.New()
			write := func(op meta.Op) {
				if _, err := store.Txn(ctx, metastore.Txn{Then: []meta.Op{op}}); err != nil {
					t.Fatal(err)
				}
			}
			write(meta.Put(key, meta.ClusterRecord{ID: "c"}.Encode()))
			v, _, err := newViewer(ctx, store, "c", slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			first := v.current()
			v.broken = func(cause error) { err = cause }
			v.before = func(_, _ *meta.Image, _ meta.Delta) { cancel() }
			write(op)
			if reloads {
				v.reload(ctx, first.Keys().Root())
			} else {
				v.run(ctx)
			}
			if !errors.Is(err, errReplaced) || v.current() != first {
				t.Errorf("%s, reloading %t: revision %d is applied: %v", name, reloads, v.current().Revision(), err)
			}
			cancel()
		}
	}
}
