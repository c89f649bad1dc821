package replica

import "tidemark/internal/core/types"

// A follower must reach the high watermark to join the ISR (R15). On a busy partition, one that is slower than the
// others never does, although it keeps up. So the high watermark waits for its next fetch.

// rejoinWait bounds that wait, because writes pause for it.
func (l *Leader) rejoinWait() types.Millis { return l.lagMax / 8 }

// keepsUp reports whether a fetch has promptly reached the log end that the previous one saw.
func (l *Leader) keepsUp(p *progress, f FollowerFetch) bool {
	return p.provedIn == l.epoch && f.Offset >= p.leaderEndAt && f.Now-p.fetchedAt < l.rejoinWait()
}

// awaitedPosition lowers an offset to the positions of the followers that the high watermark waits for.
func (l *Leader) awaitedPosition(to types.Offset) types.Offset {
	if len(l.isr) == len(l.replicas) {
		return to
	}
	for _, id := range l.replicas {
		if p := l.followers[id]; p != nil && p.awaited && l.mayJoin(id) {
			to = min(to, p.logEnd)
		}
	}
	return to
}

// EndRejoinWaits gives up on the followers whose next fetch is overdue.
func (l *Leader) EndRejoinWaits(now types.Millis) (moved bool) {
	for _, p := range l.followers {
		if p.awaited && now-p.fetchedAt >= l.rejoinWait() {
			p.awaited = false
			moved = l.moveHighWatermark() || moved
		}
	}
	return moved
}
