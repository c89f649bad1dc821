package copier

import (
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/telemetry"
	"tidemark/internal/testkit/mirrortest"
)

type sourceAt struct {
	host.Source
	host.RangeSource
	roundTrip time.Duration
}

func (s sourceAt) RoundTrip(types.BrokerID) time.Duration { return s.roundTrip }

// crowdedLanes returns lanes whose live responses have been limited by the TCP window.
func crowdedLanes(t *testing.T, roundTrip time.Duration, maxConnections int32) *lanes {
	set := newTestSet(t, mirrortest.NewNode(t, 0), sessionSource{})
	set.link.Client = sourceAt{Source: set.link.Client, roundTrip: roundTrip}
	set.link.Settings().MaxConnections = maxConnections
	set.link.Metrics = telemetry.New()
	l := set.lanesTo(1)
	for range 10 {
		l.observe(0, &source.FetchAnswer{Partitions: make([]source.FetchedPartition, 2), RecordBytes: 1 << 20, Transfer: time.Second})
	}
	return l
}

// connectionsUsed counts the connections of many live and lagging partitions, and those that both use.
func connectionsUsed(l *lanes) (total, shared int) {
	live, lagging := map[int]bool{}, map[int]bool{}
	for p := range int32(1000) {
		tp := types.TopicPartition{Topic: "t", Partition: p}
		live[l.pick(tp, false)], lagging[l.pick(tp, true)] = true, true
	}
	for lane := range live {
		if lagging[lane] {
			shared++
		}
	}
	return len(live) + len(lagging) - shared + l.extra().ranges, shared
}

func TestLanesSeparateBacklogsWithinTheConnectionLimit(t *testing.T) {
	for _, c := range []struct {
		roundTrip     time.Duration
		limit         int32
		total, shared int
	}{
		{time.Millisecond, 32, 1, 1},
		{80 * time.Millisecond, 1, 1, 1},
		{80 * time.Millisecond, 3, 2, 0},
		{80 * time.Millisecond, 32, 31, 0}, // one is kept for tiered storage
	} {
		if total, shared := connectionsUsed(crowdedLanes(t, c.roundTrip, c.limit)); total != c.total || shared != c.shared {
			t.Errorf("%+v: %d connections, %d shared", c, total, shared)
		}
	}
}

func TestAQuotaOrFailureSuspendsExtraConnections(t *testing.T) {
	for name, event := range map[string]func(*lanes){
		"quota":   func(l *lanes) { l.observe(0, &source.FetchAnswer{Throttle: time.Second}) },
		"failure": func(l *lanes) { l.failed(firstBacklogLane) },
	} {
		synctest.Test(t, func(t *testing.T) {
			l := crowdedLanes(t, 80*time.Millisecond, 32)
			event(l)
			during, _ := connectionsUsed(l)
			time.Sleep(time.Minute) // virtual time
			if after, _ := connectionsUsed(l); during != 1 || after == 1 {
				t.Errorf("%s: %d connections, then %d", name, during, after)
			}
		})
	}
}
