package archive

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/testkit/buckettest"
)

func (s *site) packBytes() (bytes int64) {
	for _, o := range s.objects(catalog.PackDir) {
		bytes += o.Size
	}
	return bytes
}

func TestRequestsFollowBytes(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.nodes[1].o.PackBytes = defaultPackBytes
	for range 2000 {
		s.addPartition(false)
	}
	s.round(1)
	s.round(1) // lists the archive once more
	requests := func() int { return s.memory.Requests("Put") + s.memory.Requests("Get") + s.memory.Requests("Scan") }
	for _, p := range s.partitions {
		s.write(p, "k")
	}
	before := requests()
	if s.round(1); requests()-before != 2 {
		t.Errorf("%d requests for 2,000 trickling partitions, want a pack and a manifest", requests()-before)
	}
	before = requests()
	s.round(1)
	idle := requests() - before
	if manifests := s.objects(catalog.ManifestDir); idle != 1 || manifests[3].Size > 400 {
		t.Errorf("an idle round takes %d requests and %d bytes", idle, manifests[3].Size)
	}
	before = s.memory.Requests("Get")
	if v := s.verify(s.now); v.Records != 2000 || s.memory.Requests("Get")-before > 8 {
		t.Errorf("%d records in %d requests", v.Records, s.memory.Requests("Get")-before)
	}
}

func TestAnEmptyClusterWritesNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	if s.round(1); s.memory.Requests("Put") > 0 || s.nodes[1].Status().Reached != s.now {
		t.Errorf("%d objects, %+v", s.memory.Requests("Put"), s.nodes[1].Status())
	}
}

// A return fills the offsets that compaction has emptied with abort markers.
func TestMarkersAloneAreNoTransactions(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p := s.addPartition(true)
	records := batch.NewBuilder(batch.BuilderOptions{BaseOffset: 1, Transactional: true, Producer: &batch.Producer{ID: 8}})
	records.Append(s.now, []byte("k"), []byte("v"))
	marker := batch.NewMarker(batch.Abort, 7, 0, 0, s.now)
	batch.Stamp(marker, 0, 0)
	for i, raw := range [][]byte{marker, must(records.Build())} {
		done := must(p.log.AppendAsFollower(raw, math.MaxInt32))
		s.check(done.StoppedBy)
		p.log.SetHighWatermark(done.NextOffset)
		s.round(1)
		if got := must(s.index().PointAt(s.Context(), s.now)).Partitions[p.id]; got.End != done.NextOffset || got.Transactional != (i == 1) {
			t.Errorf("after batch %d: %+v", i, got.Position)
		}
	}
}

func TestNewLeadersContinueTheChain(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p := s.addPartition(false)
	s.committed = 1
	for _, node := range []types.BrokerID{1, 2, 2, 1} {
		p.leader, s.coordinator = node, node
		s.restart(node)
		s.write(p, "a", "b")
		s.round(node)
	}
	if uploaded := s.packBytes(); uploaded != p.log.View().Size {
		t.Errorf("%d bytes were uploaded for a log of %d", uploaded, p.log.View().Size)
	}
	s.wantRestored(s.now, p, content(p.log, false))
	if g := must(s.index().PointAt(s.Context(), s.now)).Groups["readers"]; g == nil || g.Offsets[0].Offset != 1 {
		t.Errorf("the group is %+v", g)
	}
	s.committed = 0
	s.round(1)
	if groups := must(s.index().PointAt(s.Context(), s.now)).Groups; len(groups) > 0 {
		t.Errorf("the former coordinator has brought back %v", groups)
	}
}

func TestBothVersionsOfReusedOffsetsAreKept(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]types.LeaderEpoch{"unclean election": 1, "source without epochs": 0} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			p := s.addPartition(false)
			for range 3 {
				s.write(p, "old")
			}
			first, old := s.round(1), content(p.log, false)
			before := s.packBytes()
			s.truncate(p, 1)
			p.epoch += step
			for range 2 {
				s.write(p, "new")
			}
			s.wantRestored(s.round(1), p, content(p.log, false))
			s.wantRestored(first, p, old)
			if again := s.packBytes()-before == p.log.View().Size; again != (step == 0) {
				t.Errorf("the whole log was uploaded again: %v", again)
			}
		})
	}
}

func TestADeposedLeadersUploadIsNotUsed(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p := s.addPartition(false)
	s.write(p, "shared")
	s.round(1)
	s.write(p, "lost")
	s.memory.OnPut(func(string) buckettest.Fault { return buckettest.ListLate })
	s.round(1)
	s.memory.OnPut(nil)
	s.truncate(p, 1)
	p.leader, p.epoch = 2, 1
	s.write(p, "kept")
	s.restart(2)
	s.round(2)
	s.memory.Settle()
	s.wantRestored(s.now, p, content(p.log, false))
}

func TestATombstoneThatWasCompactedBeforeItsUpload(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p := s.addPartition(true)
	s.write(p, "erased", "kept")
	first, old := s.round(1), content(p.log, true)
	s.write(p, "-erased")
	for range 3 {
		s.write(p, "other")
		s.compact(p)
	}
	s.wantRestored(s.round(1), p, content(p.log, true))
	s.wantRestored(first, p, old)
}

func TestCompactionWaitsForABaseOnlyWhileTheBucketWorks(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	p := s.addPartition(true)
	for range 100 {
		s.write(p, "same")
	}
	s.tick = minute
	s.round(1)
	s.tick = 0
	if s.compact(p); p.log.Cleaned() > 0 || s.nodes[1].Status().Pending != 1 {
		t.Fatalf("compacted up to %d under an unfinished base: %+v", p.log.Cleaned(), s.nodes[1].Status())
	}
	s.memory.OnPut(func(string) buckettest.Fault { return buckettest.Reject })
	for range 4 {
		s.now += minute
		if err := s.nodes[1].Round(s.Context()); !errors.Is(err, buckettest.ErrInjected) {
			t.Fatal(err)
		}
	}
	if s.compact(p); p.log.Cleaned() == 0 || !strings.Contains(s.nodes[1].Status().Error, "cannot write") {
		t.Fatalf("a failing bucket holds up compaction: %+v", s.nodes[1].Status())
	}
	s.memory.OnPut(nil)
	s.wantRestored(s.round(1), p, content(p.log, true))
}

func TestAnOutageIsReported(t *testing.T) {
	t.Parallel()
	for _, restarts := range []bool{false, true} {
		s := newSite(t)
		p := s.addPartition(false)
		s.write(p, "a")
		before := s.round(1)
		s.write(p, "deleted", "too")
		must(p.log.DeleteRecords(3))
		s.now += hour
		if restarts {
			s.restart(1)
		}
		after := s.round(1)
		s.round(1)
		status := s.nodes[1].Status()
		if status.Skipped != 2 || len(status.Gaps) != 1 || status.Gaps[0] != (catalog.Gap{From: before, To: after}) || status.From != before || status.Reached != s.now {
			t.Errorf("with a restart %v: %+v", restarts, status)
		}
	}
}

func TestTheOutageOfOneNodeIsReported(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.addPartition(false)
	s.addPartition(false).leader = 2
	s.restart(2)
	s.round(1)
	before := s.round(2)
	for range 10 {
		s.round(1)
	}
	if v := s.verify(Newest); v.Restorable || fmt.Sprint(v.Behind) != "[t1-0]" {
		t.Errorf("%+v", v)
	}
	after := s.round(2)
	s.round(2)
	if gaps := s.nodes[2].Status().Gaps; len(gaps) != 1 || gaps[0] != (catalog.Gap{From: before, To: after}) {
		t.Errorf("the gaps are %v", gaps)
	}
}

func TestANodeDoesNotReplayItsOwnManifests(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.addPartition(false)
	for range fullEvery + 2 {
		s.round(1)
	}
	if reads := s.memory.Requests("Get"); reads != 2 {
		t.Errorf("%d reads, want one for each full manifest", reads)
	}
}

func TestABaseStartsOverAfterACompaction(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.nodes[1].o.HasRoom = func(*log.Log) bool { return false }
	p := s.addPartition(true)
	s.write(p, "erased")
	for range 50 {
		s.write(p, "other")
	}
	s.write(p, "-erased")
	s.tick = minute
	s.round(1) // reads only the beginning
	s.tick = 0
	for range 3 {
		s.write(p, "other")
		s.compact(p)
	}
	s.wantRestored(s.round(1), p, content(p.log, true))
}
