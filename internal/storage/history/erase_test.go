package history

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/storage/log"
)

func (n *node) purge(topic string, points ...meta.PurgePoint) ([]int32, error) {
	n.changeMirror(func(rec *meta.MirrorRecord) { rec.Purges = map[string]meta.Purge{topic: {At: n.clock, Points: points}} })
	defer n.tick()
	return n.FinishPurge(n.t.Context(), "m", topic, n.clock)
}

func TestAPurgeRemovesDeletedSegmentsFromTheLog(t *testing.T) {
	n := newNode(t)
	l := n.newLog("orders", nil)
	l.write(make([]int, 200)...)
	n.tick()
	if _, err := n.purge("orders", meta.PurgePoint{Start: 199}); !errors.Is(err, ErrPurgePending) {
		t.Errorf("a replica that has not deleted the records: %v", err)
	}
	must(l.RaiseLogStart(199, true, log.CutReason{}))
	l.replica.Observe(l.View())
	if partly, err := n.purge("orders"); err != nil || len(partly) != 1 || len(l.Version().Segments) != 1 {
		t.Errorf("with one record left: partitions %v, segments %v, %v", partly, l.Version().Segments, err)
	}
	must(l.RaiseLogStart(200, true, log.CutReason{}))
	l.replica.Observe(l.View())
	if partly, err := n.purge("orders"); err != nil || len(partly) > 0 || l.View().Size > 0 || n.removals.usage("/d").any() {
		t.Errorf("with no record left: partitions %v, %d bytes, %v", partly, l.View().Size, err)
	}
}

func TestAPurgeRemovesOnlyItsTopicsDeletedDirectories(t *testing.T) {
	n := newNode(t)
	kept := []string{"a.b-0-1.ff-delete", "a.b-1-0", "a.bc-0.ff-delete"}
	for _, name := range append([]string{"a.b-0.ff-delete", "a.b-12.ee-delete", "a.b-3.dd-stray"}, kept...) {
		if err := n.disk.MkdirAll("/d/" + name); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.purge("a.b"); err == nil || !strings.Contains(err.Error(), "/d/a.b-3.dd-stray") {
		t.Errorf("with a stray directory: %v", err)
	}
	if err := n.disk.RemoveAll("/d/a.b-3.dd-stray"); err != nil {
		t.Fatal(err)
	}
	_, err := n.purge("a.b")
	if left := slices.Sorted(slices.Values(must(n.disk.List("/d")))); err != nil || !slices.Equal(left, append(kept, DirName)) {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestAPurgeTellsTheDeletedDirectoriesOfLongNamesApart(t *testing.T) {
	n := newNode(t)
	purged, other := strings.Repeat("a", 248)+"1", strings.Repeat("a", 248)+"2"
	kept := log.SiblingDir(other+"-0", "ff-delete")
	for _, name := range []string{kept, log.SiblingDir(purged+"-0", "ff-delete")} {
		if err := n.disk.MkdirAll("/d/" + name); err != nil {
			t.Fatal(err)
		}
	}
	_, err := n.purge(purged)
	left := slices.Sorted(slices.Values(must(n.disk.List("/d"))))
	if err != nil || !slices.Equal(left, []string{kept, DirName}) {
		t.Errorf("left: %v, %v", left, err)
	}
}
