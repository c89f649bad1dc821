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
