package running

import (
	"testing"

	"tidemark/internal/core/meta"
)

func TestADriverNoticesAChangedReturn(t *testing.T) {
	d := &Operation{Ret: &meta.Return{ID: "r", Phase: meta.ReturnMirroring}}
	same, aborted := d.Ret.Clone(), &meta.Return{ID: "r", Phase: meta.ReturnAborting}
	for i, stored := range []*meta.Return{nil, same, same, aborted, nil, d.Ret, aborted} {
		if got, want := d.IsCurrent(stored), stored == same || stored == d.Ret; got != want {
			t.Errorf("step %d: %v, want %v", i, got, want)
		}
	}
}
