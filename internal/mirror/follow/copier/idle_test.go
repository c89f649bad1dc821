package copier

import (
	"testing"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

type countingSession struct {
	sessionSource
	sets int
}

func (s *countingSession) Set(source.FetchPartition) { s.sets++ }

func TestAnIdlePartitionIsNotRequestedAgain(t *testing.T) {
	first := core.Fetch{Request: replica.Request{Offset: 5}}
	idle := core.Fetch{Request: first.Request, Idle: true}
	for name, c := range map[string]struct {
		next  core.Fetch
		late  bool // the partition has left the session meanwhile
		rests bool
	}{
		"idle":               {next: idle, rests: true},
		"needs a response":   {next: first},
		"another offset":     {next: core.Fetch{Request: replica.Request{Offset: 6}, Idle: true}},
		"out of the session": {next: idle, late: true},
	} {
		set, session := newTestSet(t, mirrortest.NewNode(t, 0), sessionSource{}), &countingSession{}
		f := &fetcher{set: set, link: set.link, session: session, pending: map[*Copier]*want{}, wake: make(chan struct{}, 1), wants: map[types.TopicPartition]*want{}}
		copier := newCopier(set, meta.PartitionID{}, mirrortest.Unready{})
		f.put(&want{c: copier, seq: 1, fetch: first})
		f.apply()
		if f.markAnswered(f.wants[copier.tp]); c.late {
			f.apply()
		}
		f.put(&want{c: copier, seq: 2, fetch: c.next})
		f.apply()
		if w := f.wants[copier.tp]; w == nil || w.seq != 2 || (session.sets == 1) != c.rests || copier.resting.Load() != c.rests {
			t.Errorf("%s: %d requests, resting: %v", name, session.sets, copier.resting.Load())
		}
	}
}

func TestOnlyALargeIdleSessionWaitsLonger(t *testing.T) {
	const wait, limit = 500 * time.Millisecond, 3 * time.Second
	for partitions, want := range map[int]time.Duration{999: wait, 1000: 2 * wait, 5000: limit, 50_000: limit} {
		if got := idleWait(wait, partitions, limit); got != want || idleWait(wait, partitions, 0) != wait {
			t.Errorf("%d partitions wait %s", partitions, got)
		}
	}
	set := newTestSet(t, mirrortest.NewNode(t, 0), sessionSource{})
	f := &fetcher{set: set, link: set.link, session: &countingSession{}, idle: true, pending: map[*Copier]*want{}, wake: make(chan struct{}, 1), wants: map[types.TopicPartition]*want{}}
	if f.apply(); !f.idle {
		t.Error("a round without requests ended the idle state")
	}
	f.put(&want{c: newCopier(set, meta.PartitionID{}, mirrortest.Unready{}), seq: 1})
	if f.apply(); f.idle {
		t.Error("a new partition would wait as long as idle ones")
	}
}
