package partition

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// stuckAfter is how long a partition may take for an empty event.
const stuckAfter types.Millis = 4000

// Ping gives each partition an empty event, unless it has one already. It does not wait. Only one goroutine may call it.
func (set *Set) Ping() {
	for p := range set.All() {
		if p.pingedAt.Load() != 0 || len(p.slots.node) >= queueEvents/2 {
			continue
		}
		p.pingedAt.Store(max(int64(set.env.ticks()), 1))
		set.tell(p, func() { p.pingedAt.Store(0) })
	}
}

// IsStuck reports whether a partition is held up by its disk, as far as Ping shows, or is in a directory that hangs.
func (set *Set) IsStuck(id meta.PartitionID, hangs func(dir string) bool) bool {
	p, held := set.Lookup(id.Topic, id.Number)
	if !held {
		return false
	}
	if at := types.Millis(p.pingedAt.Load()); at != 0 && set.env.ticks()-at >= stuckAfter {
		return true
	}
	return len(p.slots.node) >= queueEvents/2 || p.dir != nil && hangs(p.dir.Path)
}
