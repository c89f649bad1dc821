package replica

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// busyLeader has broker 2 outside its ISR. Each call of fetch comes 600 ms and 60 records after the last.
func busyLeader() (l *Leader, fetch func(types.Offset) *ISRChange) {
	l = &Leader{}
	l.Lead(1, LeaderState{Replicas: []types.BrokerID{1, 2}, ISR: []meta.ISRMember{{ID: 1}}, MinISR: 1, LagMax: 30_000})
	return l, func(at types.Offset) *ISRChange {
		l.Appended(l.LogEnd() + 60)
		_, change, _ := l.Fetched(FollowerFetch{Replica: 2, Offset: at, Now: types.Millis(l.LogEnd() * 10)})
		return change
	}
}

func TestAFollowerThatKeepsUpRejoins(t *testing.T) {
	l, fetch := busyLeader()
	fetch(0)
	fetch(60)
	if change := fetch(120); change == nil || l.HighWatermark() != 120 {
		t.Errorf("the change is %v, and the high watermark %d", change, l.HighWatermark())
	}
}

func TestTheHighWatermarkWaitsOnlyForOneFetch(t *testing.T) {
	for name, then := range map[string]func(*Leader, func(types.Offset) *ISRChange){
		"the follower falls behind": func(_ *Leader, fetch func(types.Offset) *ISRChange) { fetch(90) },
		"it stops":                  func(l *Leader, _ func(types.Offset) *ISRChange) { l.EndRejoinWaits(5000) },
	} {
		l, fetch := busyLeader()
		fetch(0)
		fetch(60)
		l.Appended(130)
		l.EndRejoinWaits(2000)
		held := l.HighWatermark()
		then(l, fetch)
		if held != 120 || l.HighWatermark() != l.LogEnd() || l.Pending() != nil {
			t.Errorf("%s: the high watermark was %d, and is %d of %d", name, held, l.HighWatermark(), l.LogEnd())
		}
	}
}
