package consumer

import (
	"slices"
	"testing"
)

func TestAssignmentWithinEpochIsRepeatedUntilAcknowledged(t *testing.T) {
	b := settled(t) // m2 has just gained two partitions in an epoch that it already had
	if a, _ := b.beat(at("m2", 3)); !slices.Equal(a.Assignment, parts("a", 2, 3)) {
		t.Errorf("after a missed response: %+v", a)
	}
	for _, h := range []Heartbeat{at("m2", 3).owning(parts("a", 2, 3)...), at("m2", 3)} {
		if a, code := b.beat(h); code != 0 || a.HasAssignment {
			t.Errorf("after the acknowledgement: %+v, code %d", a, code)
		}
	}
}
