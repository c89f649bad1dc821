package standby

import (
	"tidemark/internal/core/types"
	"tidemark/internal/sim/workload"
)

// shadow is what the checkers know of one of the standby's logs, read from its
// files and compared with everything the source ever wrote.
type shadow struct {
	workload.Shadow
	// synced is the recovery point when the process ended: below it everything survives.
	synced types.Offset
	// lostPower: what was not synced may be gone; nobody has looked since.
	lostPower bool
	// served and servedEpoch: up to where clients could read, and the highest
	// leader epoch in which they could.
	served      types.Offset
	servedEpoch types.LeaderEpoch
	// own are batches that clients wrote to the standby, by base offset, as acknowledged.
	own map[types.Offset][]byte
	// promotedEpoch is the lowest epoch of a promotion that was computed, -1 before.
	promotedEpoch types.LeaderEpoch
	circle        circle
}

// circle counts cuts that come again: in one process, in one leader epoch of the
// source, at the offset of the last one or below. A leader's log only grows.
type circle struct {
	life, n int
	epoch   types.LeaderEpoch
	at      types.Offset
}

// circlesMost is how often a cut may come again. The copier stops at the third;
// each later one would come after a backoff.
const circlesMost = 6

// cut takes note of a cut and reports how often it has come.
func (c *circle) cut(life int, epoch types.LeaderEpoch, at types.Offset) int {
	if life != c.life || epoch != c.epoch || at > c.at {
		*c = circle{life: life, epoch: epoch}
	}
	c.at = at
	c.n++
	return c.n
}
