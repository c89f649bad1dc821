package copier

import (
	"testing"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/testkit/mirrortest"
)

// quietWorld has a busy session with quietFrom old partitions. The test runs the fetchers' loops.
type quietWorld struct {
	set         *Set
	busy, quiet *fetcher
	copiers     []*Copier
}

func newQuietWorld(t *testing.T, leader *sourceLeader) *quietWorld {
	set := newTestSet(t, mirrortest.NewNode(t, 0), sessionSource{})
	add := func(lane int) *fetcher {
		f := &fetcher{set: set, link: set.link, key: fetcherKey{0, lane}, lanes: set.lanesTo(0), session: sessionSource{},
			pending: map[*Copier]*want{}, wake: make(chan struct{}, 1), wants: map[types.TopicPartition]*want{}}
		set.fetchers[f.key] = f
		return f
	}
	w := &quietWorld{set: set, busy: add(0), quiet: add(quietLane)}
	for n := range int32(quietFrom) {
		c := newCopier(set, meta.PartitionID{Number: n}, mirrortest.Unready{})
		c.tp.Partition = n
		c.leader.Store(leader)
		set.fetch(c, core.Fetch{Request: replica.Request{Offset: 5}}, 1)
		w.copiers = append(w.copiers, c)
	}
	w.busy.apply()
	for _, c := range w.copiers {
		c.resting.Store(true)
		c.joined.Add(-int64(quietAfter))
	}
	w.quiet.seenAt.Store(int64(set.link.Node.Now()))
	return w
}

func (w *quietWorld) sweep(fetches int) {
	w.busy.sweeper.at, w.busy.sweeper.fetches = time.Time{}, fetches
	w.busy.offerQuiet()
}

func (w *quietWorld) want(t *testing.T, when string, busy, quiet int) {
	t.Helper()
	w.quiet.apply()
	if w.busy.apply(); len(w.busy.wants) != busy || len(w.quiet.wants) != quiet {
		t.Fatalf("%s: %d partitions are in the busy session and %d in the quiet one", when, len(w.busy.wants), len(w.quiet.wants))
	}
}

func TestQuietPartitionsLeaveABusySession(t *testing.T) {
	w := newQuietWorld(t, &sourceLeader{})
	w.sweep(1)
	w.want(t, "without traffic", quietFrom, 0)

	written, stopped, idle, woken := w.copiers[0], w.copiers[1], w.copiers[2], w.copiers[3]
	confirmed := w.set.link.Node.Now()
	idle.saw(0, 5)
	w.busy.seenAt.Store(int64(confirmed))
	w.sweep(busyFetches)
	w.set.fetch(written, core.Fetch{Request: replica.Request{Offset: 6}}, 2)
	w.set.stopFetching(stopped, 2)
	w.want(t, "two offers were overtaken", 1, quietFrom-2)
	if idle.sightedAt() != confirmed {
		t.Errorf("the move changed the last confirmation from %d to %d", confirmed, idle.sightedAt())
	}

	w.quiet.put(&want{c: idle, seq: 1, offeredBy: w.busy})
	w.want(t, "an offer is repeated", 1, quietFrom-2)

	w.set.fetch(idle, core.Fetch{Request: replica.Request{Offset: 5}, Idle: true}, 2)
	w.set.fetch(woken, core.Fetch{Request: replica.Request{Offset: 6}}, 2)
	w.want(t, "one partition got a record", 2, quietFrom-3)
}

func TestQuietSessionIsNotUsedBlindly(t *testing.T) {
	w := newQuietWorld(t, &sourceLeader{isTidemark: true})
	w.sweep(busyFetches)
	w.want(t, "a Tidemark source", quietFrom, 0)

	w = newQuietWorld(t, &sourceLeader{})
	w.sweep(busyFetches)
	w.busy.lanes.failed(quietLane)
	w.want(t, "after a failure", quietFrom, 0)

	w = newQuietWorld(t, &sourceLeader{})
	w.quiet.seenAt.Add(-int64(quietAfter) - 1)
	w.busy.lanes.quiet.Store(true)
	for range 2 {
		w.sweep(busyFetches)
		w.want(t, "while it does not respond", quietFrom-1, 1)
	}
}

func TestAQuietPartitionKeepsItsLastConfirmationWhenItsSessionEnds(t *testing.T) {
	w := newQuietWorld(t, &sourceLeader{})
	confirmed := w.set.link.Node.Now()
	w.busy.answeredTo.Store(int64(confirmed))
	quiet, fetching := w.copiers[0], w.copiers[1]
	fetching.resting.Store(false)
	for c, want := range map[*Copier]types.Millis{quiet: confirmed, fetching: 1} {
		c.sights.saw(1, 2, 5)
		w.busy.leave(c.tp)
		if got := c.sights.absentAt(5); got != want {
			t.Errorf("%s was last seen complete at %d, want %d", c.tp, got, want)
		}
	}
}
