package replica

import (
	"testing"

	"tidemark/internal/core/types"
)

func TestDelayedFetchIsRecheckedOnce(t *testing.T) {
	var l Leader
	ids := []types.BrokerID{1, 2}
	l.Lead(1, LeaderState{Revision: 1, LeaderEpoch: 5, Replicas: ids, ISR: members(ids), MinISR: 1, LogEnd: 30, LagMax: 2000})
	l.Fetched(FollowerFetch{Replica: 2, Offset: 30, LeaderEpoch: 5})
	if l.NeedsRecheck(1000) {
		t.Error("an idle follower at the log end is rechecked")
	}
	l.Fetched(FollowerFetch{Replica: 2, Offset: 23, LeaderEpoch: 5, Now: 1000})
	if got := [3]bool{l.NeedsRecheck(1100), l.NeedsRecheck(1600), l.NeedsRecheck(1700)}; got != [3]bool{false, true, false} {
		t.Errorf("rechecks 100, 600 and 700 ms after a delayed fetch: %v", got)
	}
}
