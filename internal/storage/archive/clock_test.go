package archive

import (
	"testing"

	"tidemark/internal/core/types"
)

func TestAWrongClockSpoilsNoOtherTime(t *testing.T) {
	t.Parallel()
	for _, skew := range []types.Millis{-500 * hour, -6*minute - 1, 8*minute + 1, 500 * hour} {
		s := newSite(t)
		p, ends := s.addPartition(false), map[types.Millis]types.Offset{}
		for round := range 25 {
			s.write(p, "key")
			if round < 10 || round > 12 {
				ends[s.round(1)] = p.log.View().LogEnd
			} else {
				s.now += skew
				s.round(1)
				s.now -= skew
			}
			newest := must(s.index().PointAt(s.Context(), Newest)).Time // a rebuild quotes it
			s.wantRestored(newest, p, content(p.log, false))
		}
		for at, want := range ends {
			if got := must(s.index().PointAt(s.Context(), at)).Partitions[p.id].End; got != want {
				t.Errorf("skew %d: the log of %d ends at %d, want %d", skew, at, got, want)
			}
		}
		if v := s.verify(Newest); !v.Restorable || v.To != s.now || len(v.Gaps) != 1 {
			t.Errorf("skew %d: %+v", skew, v)
		}
	}
}

func TestOneUploadWithAClockAheadHidesNoLaterRecords(t *testing.T) {
	t.Parallel()
	const year = 365 * 24 * hour
	for _, comesBack := range []bool{true, false} {
		s := newSite(t)
		s.restart(2)
		p := s.addPartition(false)
		s.write(p, "before")
		s.round(1)
		s.round(2)
		s.now += year
		s.round(1)
		s.now -= year

		p.leader, s.coordinator = 2, 2
		s.restart(1)
		for range 3 {
			s.write(p, "after")
			s.committed = p.log.View().LogEnd
			s.round(2)
			if comesBack {
				s.round(1)
			}
		}
		point := must(s.index().PointAt(s.Context(), Newest))
		if got := point.Partitions[p.id].End; got != 4 || point.Groups["readers"] == nil {
			t.Errorf("the node comes back=%t: the log ends at %d, want 4; the groups are %v", comesBack, got, point.Groups)
		}
		if comesBack && len(point.Shortfalls()) > 0 {
			t.Errorf("the state is incomplete: %v", point.Shortfalls())
		}
	}
}
