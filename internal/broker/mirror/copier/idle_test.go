package copier

import (
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/source"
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
