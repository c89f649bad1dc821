package restorepoint

import (
	"testing"

	"tidemark/internal/core/types"
)

func TestGroupsGoBackAsFarAsTheRestoredPartitionsLagged(t *testing.T) {
	const minute, at types.Millis = 60_000, 10_000 * 60_000
	for name, c := range map[string]struct{ restoredLag, mirrorLag, history, want types.Millis }{
		"the slowest partition is restored":   {restoredLag: 10, mirrorLag: 10, history: 1440, want: 10},
		"another partition has long stopped":  {restoredLag: 10, mirrorLag: 900, history: 1440, want: 17},
		"only another partition lags":         {restoredLag: 0, mirrorLag: 900, history: 1440, want: 2},
		"it stopped before the history began": {restoredLag: 10, mirrorLag: 2000, history: 1440, want: 17},
		"the history is shorter than the lag": {restoredLag: 10, mirrorLag: 10, history: 5, want: at / minute},
	} {
		holdsAllOf := func(then types.Millis) bool { return then <= at-c.restoredLag*minute }
		got := Choice{Copied: at - c.mirrorLag*minute}.BeforeLag(at, at-c.history*minute, holdsAllOf)
		if back := (at - got) / minute; back != c.want {
			t.Errorf("%s: groups go back by %d minutes, want %d", name, back, c.want)
		}
	}
}
