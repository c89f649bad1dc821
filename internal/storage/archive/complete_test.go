package archive

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"slices"
	"testing"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/archive/bucket"
	"tidemark/internal/testkit/buckettest"
)

func TestNoGroupIsAheadOfItsOutputOnAnotherNode(t *testing.T) {
	s := newSite(t)
	in, out := s.addPartition(false), s.addPartition(false)
	out.leader = 2
	s.restart(2)
	s.round(2)
	for round := range 6 {
		s.write(in, "input")
		s.write(out, "output")
		s.committed++
		s.round(types.BrokerID(1 + round%2))
		p := must(s.index().PointAt(s.Context(), Newest))
		committed, produced := p.Groups["readers"].Offsets[0].Offset, p.Partitions[out.id].End
		if committed > produced || committed < s.committed-2 {
			t.Errorf("round %d: the group is at %d of %d, and its output ends at %d", round, committed, s.committed, produced)
		}
	}
}

func TestRecordsBelowTheArchivedStartAreUploadedAfterARestart(t *testing.T) {
	s := newSite(t)
	p, refetched := s.addPartition(false), s.addPartition(false)
	s.partitions = s.partitions[:1]
	for range 10 {
		s.write(p, "key")
		s.write(refetched, "key")
	}
	must(p.log.DeleteRecords(7))
	s.round(1)
	p.log = refetched.log
	s.restart(1)
	s.wantRestored(s.round(1), p, content(p.log, false))
}

func TestLostObjectsAreUploadedAgain(t *testing.T) {
	for _, dir := range []string{catalog.PackDir, catalog.ManifestDir} {
		s := newSite(t)
		p, intact := s.addPartition(false), s.addPartition(false)
		s.write(intact, "key")
		for range fullEvery + 5 {
			s.write(p, "key")
			s.round(1)
		}
		lost := s.objects(dir)[3]
		s.check(s.bucket.Delete(s.Context(), lost.Name, lost.VersionID))
		if s.verify(s.round(1)).Restorable {
			t.Fatalf("%s was not needed", lost.Name)
		}
		kept := s.nodes[1].state.Chains[intact.id]
		s.check(s.nodes[1].audit(s.Context()))
		s.wantRestored(s.round(1), p, content(p.log, false))
		renewed := s.nodes[1].state.Chains[p.id]
		s.round(1)
		if chains := s.nodes[1].state.Chains; chains[intact.id] != kept || chains[p.id] != renewed {
			t.Errorf("%s: more was uploaded than was lost", dir)
		}
	}
}

// changelogGrowth returns the most that a restored changelog takes, relative to its log, while it is rewritten 30 times.
func changelogGrowth(t testing.TB) (worst float64) {
	s := newSite(t)
	p := s.addPartition(true)
	for range 30 {
		for key := range 10 {
			s.write(p, fmt.Sprintf("%030000d", key))
		}
		s.round(1)
		worst = max(worst, float64(s.nodes[1].state.Positions[p.id].Bytes)/float64(p.log.View().Size))
		s.compact(p)
	}
	at := s.round(1)
	size, shown := s.verify(at).Bytes, must(s.index().PointAt(s.Context(), at)).Partitions[p.id].Bytes
	if size != shown {
		t.Errorf("the log is restored with %d bytes, and shown with %d", size, shown)
	}
	return max(worst, float64(size)/float64(p.log.View().Size))
}

func TestChangelogIsNotRestoredAtManyTimesItsSize(t *testing.T) {
	if growth := changelogGrowth(t); growth > 3 {
		t.Errorf("it is restored at %.1f times its size", growth)
	}
}

func TestVerifyNamesTheCompleteTimes(t *testing.T) {
	s := newSite(t)
	p := s.addPartition(false)
	var times []types.Millis
	for round := range 40 {
		s.write(p, "key")
		p.sourceEnd = 0
		if round < 5 || round > 30 { // the mirror is making a first copy
			p.sourceEnd = 1000
		}
		times = append(times, s.round(1))
	}
	v := s.verify(Newest)
	if v.Restorable || v.OldestComplete != times[5] || v.NewestComplete != times[30] || !s.verify(v.NewestComplete).Restorable {
		t.Errorf("%+v; the complete times are %d to %d", v, times[5], times[30])
	}
	if kept := must(s.index().Prune(s.Context(), s.now, true)).KeptFrom; kept != times[30] {
		t.Errorf("a prune keeps the times from %d, and the last complete one is %d", kept, times[30])
	}
	if got := s.nodes[1].Status(); len(got.Shortfalls) == 0 || got.Complete < times[5] || got.Complete > times[30] {
		t.Errorf("the node reports %+v", got)
	}
}

func TestNodesThatWriteToDifferentBucketsSaySo(t *testing.T) {
	s := newSite(t)
	s.addPartition(false)
	s.addPartition(false).leader = 2
	for _, b := range []bucket.Bucket{&buckettest.Memory{}, s.memory} {
		s.bucket = b
		s.restart(2)
		for range 3 {
			s.round(2)
			s.round(1)
		}
		if got := s.nodes[1].Status().Shortfalls; (len(got) == 0) != (b == s.memory) {
			t.Errorf("shared is %t, and the shortfalls are %q", b == s.memory, got)
		}
	}
}

func TestRequestsDoNotGrowWithTheArchivesAge(t *testing.T) {
	s := newSite(t)
	quiet := s.addPartition(false)
	s.refresh = 100 * hour
	s.restart(1)
	var scans []int
	for hour := range 20 {
		if hour%19 == 0 {
			s.write(quiet, "key")
		}
		before := s.memory.Requests("Scan")
		for range fullEvery + 1 {
			s.round(1)
		}
		scans = append(scans, s.memory.Requests("Scan")-before)
	}
	if scans[19] > scans[4] {
		t.Errorf("hourly listing requests: %v", scans)
	}
	ix, before := s.index(), s.memory.Requests("Get")
	if all := s.objects(catalog.ManifestDir); len(ix.Listing) != len(all) ||
		!slices.IsSortedFunc(ix.Listing, catalog.Name.Compare) {
		t.Fatalf("the ranges have %d of %d manifests, or are out of order", len(ix.Listing), len(all))
	}
	s.wantRestored(Newest, quiet, content(quiet.log, false))
	if reads := s.memory.Requests("Get") - before; reads > requestsAhead+4*fullEvery { // one read-ahead, and the states
		t.Errorf("two records took %d reads", reads)
	}
}

// FuzzManifest verifies an archive whose only manifest is arbitrary JSON under a valid name.
func FuzzManifest(f *testing.F) {
	f.Add([]byte(nil))
	f.Add([]byte(`{"state":{"topics":{"AAABAAAAAAAAAAAAAAAAAA":{"id":"AAABAAAAAAAAAAAAAAAAAA","partitions":1}},` +
		`"positions":{"AAABAAAAAAAAAAAAAAAAAA.0":{"start":0,"end":1,"asOf":5}},"coordinators":{"0":{}},"groups":{"g":{"offsets":[]}},` +
		`"chains":{"AAABAAAAAAAAAAAAAAAAAA.0":{"runs":[{"stream":"s1","id":1,"from":0,"order":3600060000}]}}},` +
		`"packs":[{"name":"packs/000003600060000-s1-0.pack","extents":[{"partition":"AAABAAAAAAAAAAAAAAAAAA.0","run":1,"to":1,"position":0,"size":9}]}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		s := newSite(t)
		s.write(s.addPartition(false), "key")
		s.round(1)
		old, name := s.objects(catalog.ManifestDir)[0], s.nodes[1].last
		s.check(s.bucket.Delete(s.Context(), old.Name, old.VersionID))
		var object bytes.Buffer
		w := must(gzip.NewWriterLevel(&object, gzip.NoCompression))
		must(io.Copy(w, bytes.NewReader(text)))
		s.check(w.Close())
		name.Sum = catalog.Sum(object.Bytes())
		must(s.bucket.Put(s.Context(), archiveID+"/"+name.String(), object.Bytes()))
		if v, err := s.index().Verify(s.Context(), Newest, func(_, _ int64) {}); v.Restorable && (err != nil || v.Topics == 0) {
			t.Errorf("%+v: %v", v, err)
		}
	})
}
