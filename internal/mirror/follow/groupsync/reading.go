package groupsync

import (
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
)

// SyncNow asks for a round that also reads the groups' settings.
func (g *Syncer) SyncNow() {
	g.mu.Lock()
	g.askedAt = clock.Now(g.link.Ctx)
	g.mu.Unlock()
	clock.Signal(g.due)
}

// isAskedFor reports whether SyncNow was called after something was read.
func (g *Syncer) isAskedFor(readAt time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.askedAt.After(readAt)
}

// noteRead dates what a successful round has left here. Settings are read less often than offsets,
// and a deletion is copied in the round after the one that finds it.
func (g *Syncer) noteRead(began, previous time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	at := began.UnixMilli()
	if len(g.missing) > 0 {
		at = max(previous.UnixMilli(), int64(types.NoTimestamp)) // the first round has no predecessor
	}
	if !g.configured.readAt.IsZero() {
		at = min(at, g.configured.readAt.UnixMilli())
	}
	for _, s := range g.shares {
		if !s.denied {
			at = min(at, s.readAt.UnixMilli())
		}
	}
	g.readAt = types.Millis(at)
}

// Readings dates this node's copy of the groups' settings and deletions. It has none before the sync's first success.
func (g *Syncer) Readings() []verdict.Reading {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.readAt == 0 {
		return nil
	}
	return []verdict.Reading{{Area: verdict.Groups, What: "the source's groups", At: g.readAt}}
}
