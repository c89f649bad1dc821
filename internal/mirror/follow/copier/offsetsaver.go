package copier

import (
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/host"
)

// saveAfter leaves a save time to finish before seenEvery makes each partition write its own record.
const saveAfter = 45 * time.Second

// saveStartAfter is the wait for a deletion that is deferred here. Only the metadata tells another leader of it.
const saveStartAfter = 250 * time.Millisecond

// offsetSaver saves the source offsets of a set's busy partitions together. It does nothing
// while none of them changes.
type offsetSaver struct {
	link *host.Link
	// failing keeps an outage from being logged at every attempt.
	failing atomic.Bool

	mu        sync.Mutex
	pending   []*Copier // guarded by mu
	scheduled bool      // a save is waiting or running; guarded by mu
	deferring []*Copier // those that wait for saveStartAfter; guarded by mu
}

// notice is called on a copier's shard after each step.
func (s *offsetSaver) notice(c *Copier) {
	if s == nil {
		return
	}
	if c.retaining.Load() {
		s.noticeStart(c)
	}
	if c.awaitsSave {
		return
	}
	if _, c.awaitsSave = c.machine.UnsavedOffsets(); !c.awaitsSave {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pending = append(s.pending, c); !s.scheduled {
		s.scheduled = true
		s.link.After(saveAfter, s.run)
	}
}

func (s *offsetSaver) noticeStart(c *Copier) {
	unsaved, ok := c.machine.UnsavedOffsets()
	if !ok || unsaved.Start == c.noticedStart {
		return
	}
	c.noticedStart = unsaved.Start
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deferring = append(s.deferring, c)
	if len(s.deferring) == 1 {
		s.link.After(saveStartAfter, s.saveStarts)
	}
}

func (s *offsetSaver) saveStarts() {
	s.mu.Lock()
	copiers := s.deferring
	s.deferring = nil
	s.mu.Unlock()
	s.save(copiers)
}

func (s *offsetSaver) run() {
	s.mu.Lock()
	copiers := s.pending
	s.pending = nil
	s.mu.Unlock()
	s.save(copiers)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.scheduled = len(s.pending) > 0; s.scheduled {
		s.link.After(saveAfter, s.run)
	}
}

func (s *offsetSaver) save(copiers []*Copier) {
	var list []meta.SavedOffsets
	var of []*Copier
	isListed := map[*Copier]bool{}
	for _, c := range copiers {
		if isListed[c] {
			continue
		}
		isListed[c] = true
		_ = c.part.Do(s.link.Detached(), func(host.Owned) error { // a partition that is gone has nothing to save
			c.awaitsSave = false
			if saved, ok := c.machine.UnsavedOffsets(); ok && !c.halted.Load() {
				saved.ID = c.id
				list, of = append(list, saved), append(of, c)
			}
			return nil
		})
	}
	if len(list) == 0 {
		return
	}
	err := s.link.CommitAll(s.link.Ctx, func(image *meta.Image) ([]meta.Plan, error) {
		return control.SaveSourceOffsets(image, list, s.link.Node.Me(), s.link.Node.Limits())
	})
	if err != nil && !s.failing.Load() && s.link.Ctx.Err() == nil {
		s.link.Logger.Warn("cannot save the source's offsets together; each partition writes its own record instead", "mirror", s.link.Name, "err", err)
	}
	s.failing.Store(err != nil)
	if err != nil {
		return
	}
	for i, c := range of {
		c.step(core.FactsSaved{Offsets: list[i]}, nil)
	}
}
