package archive

import (
	"fmt"
	"maps"
	"math"
	"testing"
	"time"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

func (s *site) lose(dir string, numbers ...int) {
	objects := s.objects(dir)
	for _, n := range numbers {
		s.check(s.bucket.Delete(s.Context(), objects[n].Name, objects[n].VersionID))
	}
}

// downloadWithHoles leaves the download's files, as a crash would.
func (s *site) downloadWithHoles(fs vfs.FS, p *partition) (*stagedLog, []Hole) {
	d, request := s.downloads(fs), must(s.index().PointAt(s.Context(), Newest)).Request([]catalog.PartitionID{p.id})
	request.AcceptHoles = true
	progress := must(d.Poll(s.Context(), request, time.Minute))
	return must(d.Finished(request.Key())).logs[p.id], progress.Holes
}

// Each of three rounds keeps its objects, or loses its pack, the pack's contents or its manifest.
func TestLostObjectsCostOnlyTheirRecords(t *testing.T) {
	t.Parallel()
	const rounds = 3
	for harms := 1; harms < 1<<(2*rounds); harms++ {
		s := newSite(t)
		p := s.addPartition(false)
		s.round(1)
		for range rounds {
			p.epoch++
			s.write(p, "a", "b")
			s.round(1)
		}
		s.restart(1)
		s.round(1)
		want, lost := content(p.log, false), types.Offset(0)
		for round := rounds - 1; round >= 0; round-- {
			switch harms >> (2 * round) & 3 {
			case 0:
				continue
			case 1:
				s.lose(catalog.PackDir, round)
			case 2:
				s.memory.Corrupt(s.objects(catalog.PackDir)[round].Name)
			case 3:
				s.lose(catalog.ManifestDir, round+1)
			}
			delete(want, fmt.Sprint(2*round))
			delete(want, fmt.Sprint(2*round+1))
			lost += 2
		}
		fs, point := vfs.NewMem(), must(s.index().PointAt(s.Context(), Newest))
		_, holes := s.downloadWithHoles(fs, p)
		for _, h := range holes {
			lost -= h.To - h.From
		}
		if _, err := s.restore(fs, point, p); err == nil || lost != 0 {
			t.Fatalf("%06b: the holes are %+v, and a resumed download that accepts none says %v", harms, holes, err)
		}
		s.acceptHoles = true
		if got, err := s.restore(fs, point, p); err != nil || !maps.Equal(got, want) {
			t.Fatalf("%06b: %v\n got %v\nwant %v", harms, err, got, want)
		}
	}
}

func TestALostMarkerCommitsNoAbortedRecord(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p := s.addPartition(false)
	archive := func(raw []byte) {
		batch.Stamp(raw, p.log.View().LogEnd, 0)
		p.log.SetHighWatermark(must(p.log.AppendAsFollower(raw, math.MaxInt32)).NextOffset)
		s.round(1)
	}
	for sequence, end := range []batch.MarkerKind{batch.Abort, batch.Commit} {
		b := batch.NewBuilder(batch.BuilderOptions{
			Transactional: true, Producer: &batch.Producer{ID: 7, BaseSequence: int32(sequence)},
		})
		b.Append(s.now, nil, []byte("value"))
		archive(must(b.Build()))
		archive(batch.NewMarker(end, 7, 0, 0, s.now))
	}
	s.lose(catalog.PackDir, 1)
	staged, holes := s.downloadWithHoles(vfs.NewMem(), p)
	l, _, err := log.Open(staged.options)
	s.check(err)
	defer l.CloseUnclean()
	got, want := l.AbortedTxns(0, 4), p.log.AbortedTxns(0, 4)
	if len(got) != 1 || got[0] != want[0] || len(holes) != 1 || holes[0].Aborted != 1 {
		t.Errorf("aborted: %v, want %v; holes: %+v", got, want, holes)
	}
}

func TestALogThatEndsInAHoleHasItsLastOffset(t *testing.T) {
	t.Parallel()
	s, _ := threeRounds(t)
	s.lose(catalog.PackDir, 1)
	d, id := s.downloads(vfs.NewMem()), s.partitions[0].id
	request := must(s.index().PointAt(s.Context(), Newest)).Request([]catalog.PartitionID{id})
	request.AcceptHoles, request.Ends = true, map[catalog.PartitionID]types.Offset{id: 3}
	holes := must(d.Poll(s.Context(), request, time.Minute)).Holes
	if parts := must(d.Finished(request.Key())).logs[id].parts; parts[len(parts)-1].End != 3 || len(holes) != 1 ||
		holes[0].To != 3 {
		t.Errorf("segments %+v and holes %+v", parts, holes)
	}
}
