package archive

import (
	"errors"
	"maps"
	"strings"
	"syscall"
	"testing"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
)

func TestADownloadIsSyncedWhileItRuns(t *testing.T) {
	t.Parallel()
	const batchBytes = flushBytes / 8
	s := newSite(t)
	p := s.addPartition(false)
	for range 20 {
		s.write(p, strings.Repeat("k", batchBytes))
	}
	at := s.round(1)
	point, packs := must(s.index().PointAt(s.Context(), at)), s.objects(catalog.PackDir)

	interrupted := faultfs.New(vfs.NewMem())
	syncs := interrupted.Inject(faultfs.Rule{Kinds: faultfs.Sync, Pattern: "*.log"})
	s.bucket = failing{s.memory, packs[len(packs)-1].Name, make(chan int64, 100)}
	if _, err := s.restore(interrupted, point, p); err == nil || syncs.Fired() == 0 {
		t.Errorf("%d syncs before the last pack: %v", syncs.Fired(), err)
	}

	s.bucket = s.memory
	fs := faultfs.New(vfs.NewMem())
	fs.Inject(faultfs.Rule{Kinds: faultfs.Sync, Pattern: "*.log", Times: 1})
	if _, err := s.restore(fs, point, p); !errors.Is(err, syscall.EIO) {
		t.Errorf("a download whose first sync fails: %v", err)
	}
	if got, err := s.restore(fs, point, p); err != nil || !maps.Equal(got, content(p.log, false)) {
		t.Errorf("the repeated download has %d records: %v", len(got)-1, err)
	}
}
