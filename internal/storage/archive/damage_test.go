package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/buckettest"
)

// threeRounds archives a busy and a quiet partition, and returns the time of each round.
func threeRounds(t *testing.T) (s *site, times []types.Millis) {
	s = newSite(t)
	busy, quiet := s.addPartition(false), s.addPartition(false)
	s.write(quiet, "once")
	for range 3 {
		s.write(busy, "a", "b")
		times = append(times, s.round(1))
	}
	return s, times
}

func TestOverwrittenAndHiddenObjectsAreRestored(t *testing.T) {
	t.Parallel()
	s, _ := threeRounds(t)
	for i, o := range s.objects("") {
		must(s.memory.Put(s.Context(), o.Name, make([]byte, o.Size)))
		if i%2 == 0 {
			s.memory.Hide(o.Name)
		}
	}
	must(s.memory.Put(s.Context(), archiveID+"/manifests/note.txt", []byte("hello")))
	if v := s.verify(s.now); !v.Restorable || v.Records != 7 || len(v.Faults) > 0 {
		t.Errorf("%+v", v)
	}
	s.wantRestored(s.now, s.partitions[0], content(s.partitions[0].log, false))
}

func TestACopyOfTheBucketIsRestored(t *testing.T) {
	t.Parallel()
	s, _ := threeRounds(t)
	for _, other := range []bucket.Bucket{&buckettest.Memory{}, bucket.Directory(t.TempDir())} {
		for _, o := range slices.Backward(must(bucket.List(s.Context(), s.memory, ""))) { // so that the version ids differ
			must(other.Put(s.Context(), o.Name, must(s.memory.Get(s.Context(), o.Name, "", 0, o.Size))))
		}
		s.bucket = other
		s.wantRestored(s.now, s.partitions[0], content(s.partitions[0].log, false))
	}
}

func TestDamageIsNamed(t *testing.T) {
	t.Parallel()
	harms := map[string]func(*site, bucket.Object){
		"corrupt": func(s *site, o bucket.Object) { s.memory.Corrupt(o.Name) },
		"missing": func(s *site, o bucket.Object) { s.check(s.memory.Delete(s.Context(), o.Name, o.VersionID)) },
		"missing and denied": func(s *site, o bucket.Object) {
			s.check(s.memory.Delete(s.Context(), o.Name, o.VersionID))
			s.bucket = failing{s.memory, o.Name, make(chan int64, 100)}
		},
	}
	for how, harm := range harms {
		for _, dir := range []string{catalog.PackDir, catalog.ManifestDir} {
			t.Run(how+" "+dir, func(t *testing.T) {
				s, times := threeRounds(t)
				s.restart(1) // its full manifest does not depend on the damaged one
				s.round(1)
				object := s.objects(dir)[1]
				harm(s, object)
				v := s.verify(s.now)
				if v.Restorable || len(v.Faults) != 1 || v.Faults[0].Object != object.Name || v.Faults[0].Since != times[1] || fmt.Sprint(v.Faults[0].Partitions) != "[t0-0]" {
					t.Errorf("%+v", v)
				}
				if v := s.verify(times[2]); v.Restorable || v.Faults[0].Object != object.Name {
					t.Errorf("before the restart: %+v", v)
				}
				if v := s.verify(times[0]); !v.Restorable {
					t.Errorf("before the damage: %+v", v)
				}
				if _, err := s.restore(vfs.NewMem(), must(s.index().PointAt(s.Context(), s.now)), s.partitions[0]); err == nil || !strings.Contains(err.Error(), object.Name) {
					t.Errorf("the restore says %v", err)
				}
				s.wantRestored(s.now, s.partitions[1], content(s.partitions[1].log, false))
			})
		}
	}
}

func TestATimeWithoutUploadsIsNotRestorable(t *testing.T) {
	t.Parallel()
	s, times := threeRounds(t)
	s.now += hour
	last := s.round(1)
	for at, want := range map[types.Millis]bool{times[2] + minute: true, times[2] + hour/2: false, last + minute: true, last + hour: false, Newest: true} {
		if v := s.verify(at); v.Restorable != want || (len(v.Behind) == 0) != want || v.GroupsMissing == want {
			t.Errorf("%d minutes after the last round: %+v", (at-last)/minute, v)
		}
	}
}

func TestANewerFormatIsNotMisread(t *testing.T) {
	t.Parallel()
	_, err := decodeManifest("name", encodeManifest(&catalog.Manifest{Version: catalog.Version + 1}))
	if err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Error(err)
	}
}

// failing rejects the reads of one object, and counts the bytes of packs.
type failing struct {
	bucket.Bucket
	name string
	read chan int64
}

func (f failing) Get(ctx context.Context, name, versionID string, position, size int64) ([]byte, error) {
	if name == f.name {
		return nil, buckettest.ErrInjected
	}
	if strings.Contains(name, catalog.PackDir) {
		f.read <- size
	}
	return f.Bucket.Get(ctx, name, versionID, position, size)
}

func TestADownloadResumes(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p := s.addPartition(false)
	for range 60 {
		s.write(p, "a", "b")
	}
	s.round(1)
	point, packs, fs := must(s.index().PointAt(s.Context(), s.now)), s.objects(catalog.PackDir), vfs.NewMem()
	s.bucket = failing{s.memory, packs[len(packs)-1].Name, make(chan int64, 100)}
	if _, err := s.restore(fs, point, p); !errors.Is(err, buckettest.ErrInjected) {
		t.Fatal(err)
	}
	second := failing{s.memory, "", make(chan int64, 100)}
	s.bucket = second
	got, err := s.restore(fs, point, p)
	if err != nil || fmt.Sprint(got) != fmt.Sprint(content(p.log, false)) || len(second.read) >= len(packs)/2 {
		t.Errorf("%v, after reading %d of %d packs again: %v", err, len(second.read), len(packs), got)
	}
}

func TestPrune(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.refresh = hour
	s.restart(1)
	p := s.addPartition(false)
	for range 300 {
		s.write(p, "k")
		s.round(1)
	}
	last, all := s.now, len(s.objects(""))
	must(s.memory.Put(s.Context(), archiveID+"/packs/note.txt", nil))
	preview := must(s.index().Prune(s.Context(), last-hour, true))
	if preview.Objects == 0 || s.memory.Requests("Delete") > 0 {
		t.Fatalf("the dry run: %+v", preview)
	}
	if done := must(s.index().Prune(s.Context(), last-hour, false)); done != preview || len(s.objects("")) != all+1-done.Objects {
		t.Fatalf("%+v, after the preview %+v", done, preview)
	}
	if from := s.verify(last).From; from > last-hour || from < last-3*hour || !s.verify(from).Restorable || s.verify(from-1).Restorable {
		t.Errorf("the archive begins %d minutes back", (last-from)/minute)
	}

	s.partitions = nil // every topic is deleted, and the node keeps writing
	for range 200 {
		s.round(1)
	}
	kept := must(s.index().Prune(s.Context(), s.now+1000*hour, false)).KeptFrom
	if v := s.verify(kept); kept < last-hour || !v.Restorable {
		t.Errorf("kept %d minutes before the last complete state: %+v", (last-kept)/minute, v)
	}
	s.wantRestored(last, p, content(p.log, false))
}

func TestPruneKeepsTheLastStateWhosePacksExist(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.refresh = 5 * minute
	s.restart(1)
	p := s.addPartition(false)
	s.write(p, "k")
	for range 12 {
		s.restart(1)
		s.round(1)
	}
	packs := s.objects(catalog.PackDir)
	newest := packs[len(packs)-1]
	s.check(s.memory.Delete(s.Context(), newest.Name, newest.VersionID))
	done := must(s.index().Prune(s.Context(), s.now+hour, false))
	if !strings.Contains(done.Damage, newest.Name) || done.Objects == 0 || !s.verify(done.KeptFrom).Restorable {
		t.Errorf("%+v", done)
	}
}
