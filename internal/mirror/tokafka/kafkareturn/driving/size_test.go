package driving

import (
	"testing"

	"tidemark/internal/core/meta"
)

func TestADriverNoticesAChangedReturn(t *testing.T) {
	d := &operation{ret: &meta.Return{ID: "r", Phase: meta.ReturnMirroring}}
	same, aborted := d.ret.Clone(), &meta.Return{ID: "r", Phase: meta.ReturnAborting}
	for i, stored := range []*meta.Return{nil, same, same, aborted, nil, d.ret, aborted} {
		if got, want := d.isCurrent(stored), stored == same || stored == d.ret; got != want {
			t.Errorf("step %d: %v, want %v", i, got, want)
		}
	}
}
