package restorepoint

import (
	"slices"
	"testing"

	"tidemark/internal/core/types"
)

func TestGroupsGoBackAsFarAsTheRestoredPartitionsLagged(t *testing.T) {
	const second, at types.Millis = 1000, 1_000_000_000
	for name, c := range map[string]struct {
		// These are ages in seconds. The restored partitions are known for that long, and the groups for history.
		restoredLag, mirrorLag, known, history types.Millis
		flaw                                   Flaw
		want                                   []types.Millis
		isEnough                               bool
	}{
		"the slowest partition is restored":  {400, 400, 9000, 9000, 0, []types.Millis{60, 120, 180, 300, 400}, true},
		"it lags by under two minutes":       {110, 110, 9000, 9000, 0, []types.Millis{60, 110}, true},
		"no consistent point is stored":      {110, 110, 9000, 9000, NoPoint, []types.Millis{60, 115}, true},
		"another partition has long stopped": {200, 8000, 9000, 9000, 0, []types.Millis{60, 120, 180, 300}, true},
		"only another partition lags":        {0, 8000, 9000, 9000, 0, []types.Millis{60, 120}, true},
		"the mirror's progress is unknown":   {100, at / second, 9000, 9000, 0, []types.Millis{60, 120, 180}, true},
		"the mirror's progress omits it":     {200, 3, 9000, 9000, 0, []types.Millis{60, 180, 300}, true},
		"a new topic is in its first copy":   {9000, 200, 190, 9000, 0, []types.Millis{60, 120, 180}, false},
		"a restored partition is new":        {200, 8000, 100, 9000, 0, []types.Millis{60, 120}, false},
		"the history began during the lag":   {400, 400, 200, 200, 0, []types.Millis{60, 120, 180}, false},
	} {
		choice := Choice{GroupsAt: at - MaxRewind, Copied: at - c.mirrorLag*second, Flaw: c.flaw}
		times, isEnough := choice.BeforeLag(at, at-c.history*second, func(then types.Millis) Holding {
			switch age := (at - then) / second; {
			case age > c.known:
				return HoldingUnknown
			case age < c.restoredLag:
				return HoldsLess
			}
			return HoldsAll
		})
		for i := range times {
			times[i] = (at - times[i]) / second
		}
		if !slices.Equal(times, c.want) || isEnough != c.isEnough {
			t.Errorf("%s: groups go back by %v seconds, and that is enough: %t", name, times, isEnough)
		}
	}
}

func TestAShortLagCostsOnlySecondsBeforeAConsistentPoint(t *testing.T) {
	choice := Choice{Topics: map[types.TopicID]*Topic{}, GroupsAt: now - 3000, Copied: now - 1000}
	times, isEnough := choice.BeforeLag(now, 1, func(then types.Millis) Holding {
		if then > choice.GroupsAt {
			return HoldsLess
		}
		return HoldsAll
	})
	if !isEnough || slices.Min(times) != choice.GroupsAt-Margin {
		t.Errorf("groups go back to %v, and that is enough: %t", times, isEnough)
	}
}
