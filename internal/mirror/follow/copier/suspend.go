package copier

import (
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/mirror/host"
)

// SuspendFetches keeps fetch sessions and lookups from sending requests for d, in place of any earlier
// suspension. Responses that are on their way are still appended.
func (set *Set) SuspendFetches(d time.Duration) {
	set.suspendedUntil.Store(new(clock.Now(set.link.Ctx).Add(d)))
}

// awaitResumed returns once fetches are not suspended, or the mirror stops.
func (set *Set) awaitResumed() {
	for {
		until := set.suspendedUntil.Load()
		if until == nil || !clock.Now(set.link.Ctx).Before(*until) || !host.Sleep(set.link.Ctx, 20*time.Millisecond) {
			return
		}
	}
}
