package status

import (
	"testing"

	"tidemark/internal/core/meta"
)

func TestACanceledSwitchoverIsShownForADay(t *testing.T) {
	s := SwitchoverStatus{State: meta.SwitchOver}
	if before, after := s.Words("", overShown-1), s.Words("", overShown); before == "" || after != "" {
		t.Errorf("%q, and then %q", before, after)
	}
}
