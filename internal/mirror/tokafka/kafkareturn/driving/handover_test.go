package driving

import (
	"testing"

	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

func TestMembersAtKafkaAreRemovedOnceAndGetTimeToRejoin(t *testing.T) {
	var r removals
	calls := 0
	for _, now := range []types.Millis{1000, 2000} {
		count := func(source.GroupListing) error { calls++; return nil }
		if err := r.once(t.Context(), []source.GroupListing{{ID: "g"}}, now, count); err != nil {
			t.Fatal(err)
		}
	}
	if calls != 1 || !r.mayRejoin(1000+5000) || r.mayRejoin(1000+rejoinMs) {
		t.Errorf("%d removals, at %v", calls, r)
	}
}

func TestARollCallEndsAlthoughAMemberRarelySendsHeartbeats(t *testing.T) {
	const interval = types.Millis(30_000)
	r := rollCall{since: 1}
	for now := types.Millis(500); now < 10*interval; now += 1000 {
		if len(r.missing([]planrecord.LocalGroup{{Name: "slow", SilentMs: now % interval}}, now)) == 0 {
			return
		}
	}
	t.Errorf("the roll call has not ended: %+v", r)
}
