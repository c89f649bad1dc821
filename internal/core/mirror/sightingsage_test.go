package mirror

import (
	"testing"

	"tidemark/internal/core/types"
)

func TestSightingsBoundTheAgeOfAnyLagClosely(t *testing.T) {
	const step, last = 100, 36_000 // an hour
	var s Sightings
	for n := range types.Millis(last + 1) {
		s.Saw(n*step, n*step+1, types.Offset(n))
	}
	for lag := types.Millis(1); lag < last; lag *= 2 {
		bound, age := last*step-s.AbsentAt(types.Offset(last-lag)), lag*step
		if bound < age || bound > age*5/4 {
			t.Errorf("a record that is %d ms old is reported as %d ms old", age, bound)
		}
	}
}
