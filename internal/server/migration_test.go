package server

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/metastore/migration"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/await"
)

// filesBelow returns the content of every file by its path.
func filesBelow(t *testing.T, fsys vfs.FS, dir string) map[string]string {
	t.Helper()
	names, err := fsys.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, name := range names {
		path := filepath.Join(dir, name)
		if info, err := fsys.Stat(path); err == nil && info.IsDir {
			maps.Copy(files, filesBelow(t, fsys, path))
			continue
		}
		data, err := vfs.ReadFile(fsys, path, 1<<30)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		files[path] = string(data)
	}
	return files
}

// TestMigration upgrades two nodes on a shared store, as with an external etcd.
func TestMigration(t *testing.T) {
	own := meta.SupportedFeatures()[meta.FeatureMetadata]
	w := newWorld(t)
	older := w.with()
	older.features = levels(1, own.Min-1)
	first := older.open()
	createTopic(t, first, "a", 1)
	mustAppend(t, mustPartition(t, first, "a", 0), "x")
	second := older.with("node.id=2", "log.dirs=/data2").open()
	closeNode(t, first)

	before, log := filesBelow(t, w.fs, "/data"), w.hear()
	cfg, _, err := config.Resolve(w.set)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	failed := make(chan error)
	go func() {
		_, err := Open(ctx, cfg, Options{FS: w.fs, Store: w.store, Logger: w.logger})
		failed <- err
	}()
	await.True(t, "the node waits", func() bool { return log.says("waiting for the registrations") })
	stop()
	if err := <-failed; !errors.Is(err, migration.ErrOlderNode) {
		t.Fatalf("next to an older node: %v", err)
	}
	if after := filesBelow(t, w.fs, "/data"); !maps.Equal(before, after) {
		t.Errorf("the files have changed from %q to %q", before, after)
	}

	closeNode(t, second)
	b := w.open()
	if level, end := b.Image().FeatureLevel(meta.FeatureMetadata), logEnd(t, mustPartition(t, b, "a", 0)); level != own.Max || end != 1 {
		t.Errorf("level %d and log end %d", level, end)
	}
	lower := control.FeatureChange{Name: meta.FeatureMetadata, Level: own.Min - 1, Down: true, Unsafe: true}
	if err := b.UpdateFeatures(testContext(t), []control.FeatureChange{lower}, false); !errors.Is(err, control.ErrFeatureLevel) {
		t.Errorf("a downgrade below the supported levels: %v", err)
	}
	closeNode(t, b)
	if _, err := older.try(); err == nil || !strings.Contains(err.Error(), "too old for the cluster") {
		t.Errorf("the older version after the migration: %v", err)
	}
}
