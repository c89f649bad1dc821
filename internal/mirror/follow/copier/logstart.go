package copier

import "tidemark/internal/core/types"

// limitLogStart returns how far the log start may follow the source's now, 0 for not at all.
func (c *Copier) limitLogStart(start types.Offset) types.Offset {
	limit, known := c.set.hooks.LimitLogStart(c.tp, start)
	if !known {
		return 0
	}
	c.retaining.Store(limit < start)
	return limit
}

// pendingDeletion counts the offsets of a log that the source has deleted and that are about to be
// deleted here. It does not count those that the mirror keeps on purpose.
func (c *Copier) pendingDeletion(start, end, sourceStart types.Offset) int64 {
	if c.retaining.Load() || c.keepsHistory.Load() {
		return 0
	}
	return max(int64(min(sourceStart, end)-start), 0)
}
