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

// A member of the ISR or ELR is exempt from the test for its oldest records, so its last fetch proves nothing once it has left.
func TestFollowerWithALaterLogStartJoinsOnlyByAFetch(t *testing.T) {
	ids := []types.BrokerID{1, 2}
	for name, change := range map[string]struct{ before, after []types.BrokerID }{
		"it leaves the ISR": {ids, ids[:1]},
		"it leaves the ELR": {ids[:1], ids[:1]},
	} {
		t.Run(name, func(t *testing.T) {
			var l Leader
			state := LeaderState{Revision: 1, LeaderEpoch: 5, Replicas: ids, MinISR: 1, LogEnd: 30, LagMax: 2000}
			state.ISR = members(change.before)
			l.Lead(1, state)
			fetch := FollowerFetch{Replica: 2, BrokerEpoch: 70, Offset: 30, LogStart: 2, LeaderEpoch: 5}
			l.Fetched(fetch)
			state.Revision, state.ISR = 2, members(change.after)
			l.Lead(1, state)
			if proposed := l.Join(100); proposed != nil {
				t.Fatalf("the earlier fetch proposes %+v", proposed)
			}
			if !l.NeedsClock() || !l.NeedsRecheck(600) {
				t.Fatal("an idle follower is not asked for another fetch")
			}
			fetch.Now = 700
			if _, proposed, _ := l.Fetched(fetch); proposed == nil {
				t.Error("a fetch that has passed the test proposes nothing")
			}
		})
	}
}
