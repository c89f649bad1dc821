package copier

import (
	"context"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/mirror/host"
)

// Timers of single partitions add up. These delays grow with the number of partitions, so that
// their total rate stays bounded while a large cluster is least able to bear it.

// idleWait lengthens the wait of a large idle session, up to limit. Kafka reads every partition
// of a session for each fetch, however few of them the request names.
func idleWait(wait time.Duration, partitions int, limit time.Duration) time.Duration {
	return max(wait, min(wait*time.Duration(1+partitions/1000), limit))
}

// startingMax is the number of starting partitions above which no more topics are created here.
// Without it, creation outruns the disks and the followers, and all new partitions time out together.
const startingMax = 1000

// startingStall is how long AwaitRoom waits for any partition to finish starting.
const startingStall = 10 * time.Second

// started ends a copier's start: it fetches, has met a problem, follows another replica or is gone.
func (c *Copier) started() {
	if c.starting.CompareAndSwap(true, false) {
		c.set.starting.Add(-1)
		c.set.lastStarted.Store(new(clock.Now(c.link.Ctx)))
	}
}

// AwaitRoom waits until few enough partitions are starting, or until they make no progress.
func (set *Set) AwaitRoom(ctx context.Context) {
	for set.starting.Load() > startingMax {
		if clock.Since(ctx, *set.lastStarted.Load()) > startingStall || !host.Sleep(ctx, 20*time.Millisecond) {
			return
		}
	}
}
