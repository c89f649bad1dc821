package exhaust

import (
	"sync/atomic"
	"testing"

	"tidemark/internal/core/replica/modellog"
)

func TestOnlyAnExcusedRecordMayBeMissing(t *testing.T) {
	for _, excused := range []bool{true, false} {
		w, err := worldNamed("cluster")
		if err != nil {
			t.Fatal(err)
		}
		s, err := w.first()
		if err != nil {
			t.Fatal(err)
		}
		w.exempted = new(atomic.Int64)
		x, missing := &step{w: w, s: s.clone()}, modellog.Record{Offset: 7, Tag: "missing"}
		x.s.acked, x.s.lost = []ackedRecord{{Record: missing, excused: excused}}, []modellog.Record{missing}
		x.checkAcked()
		if counted := w.exempted.Load() == 1; counted != excused || (x.problem == nil) != excused {
			t.Errorf("excused %v: counted %v, found %v", excused, counted, x.problem)
		}
	}
}
