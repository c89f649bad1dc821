package log

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"tidemark/internal/storage/vfs"
)

func TestARememberedListingMatchesTheDirectory(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		disk := vfs.NewMem()
		l := &listedFS{FS: disk, dir: "/d"}
		if err := l.MkdirAll("/d"); err != nil {
			t.Fatal(err)
		}
		names := rapid.SampledFrom([]string{FileName(0, logSuffix), FileName(0, indexSuffix), FileName(7, logSuffix),
			TimelineFile})
		name := func(t *rapid.T) string { return join("/d", names.Draw(t, "name")) }
		t.Repeat(map[string]func(*rapid.T){ // an operation may fail
			"create": func(t *rapid.T) { _, _ = l.Create(name(t)) },
			"open":   func(t *rapid.T) { _, _ = l.OpenReadWrite(name(t)) },
			"remove": func(t *rapid.T) { _ = l.Remove(name(t)) },
			"rename": func(t *rapid.T) { _ = l.Rename(name(t), name(t)) },
			"link":   func(t *rapid.T) { _ = l.Link(name(t), name(t)) },
			"": func(t *rapid.T) {
				got, _ := l.List("/d")
				if want, _ := disk.List("/d"); !slices.Equal(got, want) {
					t.Fatalf("listed %v, want %v", got, want)
				}
				file := name(t)
				_, want := disk.Stat(file)
				_, statErr := l.Stat(file)
				_, readErr := l.ReadFile(file, 1)
				if (statErr == nil) != (want == nil) || (readErr == nil) != (want == nil) {
					t.Fatalf("%s: Stat: %v, ReadFile: %v, want %v", file, statErr, readErr, want)
				}
			},
		})
	})
}

func TestPrereadContentIsForgottenAfterAChange(t *testing.T) {
	l := &listedFS{FS: vfs.NewMem(), dir: "/d"}
	if err := l.MkdirAll("/d"); err != nil {
		t.Fatal(err)
	}
	l.known = Preread{Metadata: []byte("known"), Timelines: []byte("old")}
	if got, err := l.ReadFile(join("/d", PartitionMetadataFile), 9); string(got) != "known" {
		t.Errorf("read %q: %v", got, err)
	}
	if err := vfs.WriteAtomic(l, join("/d", TimelineFile), []byte("new")); err != nil {
		t.Fatal(err)
	}
	if got, err := l.ReadFile(join("/d", TimelineFile), 9); string(got) != "new" {
		t.Errorf("read %q after a write: %v", got, err)
	}
}
