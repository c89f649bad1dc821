package driving

import (
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

func TestMembersAtKafkaAreRemovedOnceAndGetTimeToRejoin(t *testing.T) {
	var r removals
	calls := 0
	for _, now := range []types.Millis{1000, 2000} {
		if err := r.once([]source.GroupListing{{ID: "g"}}, now, func(source.GroupListing) error { calls++; return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if calls != 1 || !r.mayRejoin(1000+5000) || r.mayRejoin(1000+rejoinMs) {
		t.Errorf("%d removals, at %v", calls, r)
	}
}
