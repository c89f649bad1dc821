package copier

import (
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/readahead"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

const (
	// distantRoundTrip is the round trip from which a broker gets extra connections.
	distantRoundTrip = 2 * time.Millisecond
	// suspendFor is how long extra connections stay unused after a quota's pause or a failure.
	suspendFor = 5 * time.Second
	// shortPollsFor is how long sessions poll briefly after a partition was last seen lagging.
	shortPollsFor = 5 * time.Second
	// crowdedBytes is the smallest response that can have filled Kafka's default send buffer.
	crowdedBytes = 100 << 10

	// Lanes below firstAddedLane are the configured ones and that for tiered storage.
	firstAddedLane   = 1 << 10
	quietLane        = firstBacklogLane - 1
	firstBacklogLane = 2 << 10
)

// lanes divides the connections and memory for one source broker. Beyond the configured
// fetchers, a distant broker gets more sessions for live partitions, separate sessions for
// lagging ones, and connections for parallel ranges.
type lanes struct {
	link   *host.Link
	budget *source.Budget
	ranges *readahead.Pool // nil if the client has no parallel connections
	quiet  atomic.Bool     // quietLane has come into use

	mu sync.Mutex
	// guards the following
	roundTrip      time.Duration
	added          int // live sessions beyond the configured ones
	suspendedUntil time.Time
	backlogAt      time.Time
}

// lanesTo returns the lanes to a source broker.
func (set *Set) lanesTo(broker types.BrokerID) *lanes {
	if l, ok := set.lanes.Load(broker); ok {
		return l.(*lanes)
	}
	l := &lanes{link: set.link, budget: source.NewBudget(set.link.Settings().MaxInflightBytes)}
	if client, ok := set.link.Client.(host.RangeSource); ok {
		l.roundTrip = client.RoundTrip(broker)
		l.ranges = readahead.NewPool(set.link, readahead.Options{
			Source: client, Broker: broker, Budget: l.budget, Throttled: l.throttled,
			Connections: func() int { return l.extra().ranges },
		})
	}
	stored, _ := set.lanes.LoadOrStore(broker, l)
	return stored.(*lanes)
}

// extraLanes counts the connections beyond the configured fetchers, by use.
type extraLanes struct{ live, backlog, ranges int }

// allowed divides what mirror.max.connections.per.source.broker leaves.
func (l *lanes) allowed() extraLanes {
	s := l.link.Settings()
	spare := max(int(s.MaxConnections-s.FetchersPerSource)-1, 0) // one is for tiered storage
	live, backlog := spare/4, min(spare, max(spare/4, 1))
	return extraLanes{live, backlog, spare - live - backlog}
}

// extra returns the connections to use now.
func (l *lanes) extra() extraLanes {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.roundTrip < distantRoundTrip || clock.Now(l.link.Ctx).Before(l.suspendedUntil) {
		return extraLanes{}
	}
	extra := l.allowed()
	if extra.live = min(extra.live, l.added); l.quiet.Load() {
		extra.ranges = max(extra.ranges-1, 0)
	}
	return extra
}

// pick selects a partition's session.
func (l *lanes) pick(tp types.TopicPartition, lagging bool) int {
	extra, configured := l.extra(), int(max(l.link.Settings().FetchersPerSource, 1))
	if lagging && extra.backlog > 0 {
		return firstBacklogLane + laneOf(tp, int32(extra.backlog))
	}
	lane := laneOf(tp, int32(configured+extra.live))
	if lane >= configured {
		return firstAddedLane + lane - configured
	}
	return lane
}

// observe learns from a session's response. A live response that takes several round trips to
// arrive is limited by the TCP window, so the live partitions are spread over more connections.
func (l *lanes) observe(lane int, a *source.FetchAnswer) {
	if a.Throttle > 0 {
		l.throttled(a.Throttle)
	}
	if l.ranges == nil {
		return
	}
	roundTrip := l.ranges.Source.RoundTrip(l.ranges.Broker)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.roundTrip = roundTrip
	if lane < firstBacklogLane && len(a.Partitions) > 1 && a.RecordBytes >= crowdedBytes && a.Transfer > roundTrip*3/2 {
		l.added = min(2*l.added+1, l.allowed().live)
	}
}

// throttled returns to the configured fetchers: more connections would only compete for the quota.
func (l *lanes) throttled(pause time.Duration) {
	l.link.Metrics.Mirror.SourceThrottle.WithLabelValues(l.link.Name).Add(pause.Seconds())
	l.suspend(pause)
}

// failed handles a session's failure. The source may limit connections, so partitions must not
// depend on an extra one.
func (l *lanes) failed(lane int) {
	if lane >= firstAddedLane {
		l.suspend(time.Duration(l.link.Settings().RetryBackoffMaxMs) * time.Millisecond)
	}
}

func (l *lanes) suspend(pause time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if until := clock.Now(l.link.Ctx).Add(pause + suspendFor); until.After(l.suspendedUntil) {
		l.suspendedUntil, l.added = until, 0
	}
}

func (l *lanes) noteBacklog() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.backlogAt = clock.Now(l.link.Ctx)
}

// limit narrows a session's fetch. Backlog sessions together take a quarter of the memory and of
// the throttle's burst. Polls are short while partitions change sessions, because a partition
// can only join between two fetches.
func (l *lanes) limit(lane int, lim *source.FetchLimits) {
	if lane >= firstBacklogLane {
		total := l.budget.Size()
		if rate := l.link.Throttle.Rate(); rate > 0 {
			total = min(total, rate)
		}
		lim.MaxBytes = int32(min(int64(lim.MaxBytes), total/4/int64(max(l.allowed().backlog, 1))+1))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if lim.MinBytes <= 1 && lane != quietLane && !l.backlogAt.IsZero() && clock.Since(l.link.Ctx, l.backlogAt) < shortPollsFor {
		lim.MaxWait = min(lim.MaxWait, max(l.roundTrip, 20*time.Millisecond))
	}
}

// awaitThrottle waits until a session may fetch, and returns false if the link closes first.
// A backlog session lets live ones go first, but only for a while, so that it cannot starve.
func (l *lanes) awaitThrottle(lane int) bool {
	const step, longest = 25 * time.Millisecond, 2 * time.Second
	ctx, throttle := l.link.Ctx, l.link.Throttle
	for waited := time.Duration(0); lane >= firstBacklogLane && waited < longest && !throttle.TakeSpare(ctx, 0); waited += step {
		if !host.Sleep(ctx, step) {
			return false
		}
	}
	return throttle.Wait(ctx)
}
