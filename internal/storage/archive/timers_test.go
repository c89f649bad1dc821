package archive

import (
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

func TestAnAbandonedDownloadIsDeletedAfterADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := vfs.NewMem()
		if err := fsys.MkdirAll("data/downloads/old"); err != nil {
			t.Fatal(err)
		}
		go NewDownloads(DownloadOptions{FS: fsys, Dir: "downloads", LogDirs: func() []string { return []string{"data"} },
			Now: func() types.Millis { return types.Millis(time.Now().UnixMilli()) }}).Run(t.Context())
		for _, want := range []int{1, 0} {
			<-time.After(23 * time.Hour)
			synctest.Wait()
			if left := must(fsys.List("data/downloads")); len(left) != want {
				t.Errorf("downloads %v, want %d", left, want)
			}
		}
	})
}
