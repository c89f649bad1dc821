package restorepoint

import "tidemark/internal/core/types"

// UnnoticedLag is the most that a partition can lag without the history saying that it is behind.
const UnnoticedLag types.Millis = 60_000

// BeforeLag returns a time whose group offsets are not ahead of the restored partitions, however far those lagged.
// It returns 0 if it finds none from earliest on. holdsAllOf reports whether the partitions have everything that the
// history knew the source to have at a time, and is not asked about other partitions, which may have lagged for longer.
func (c Choice) BeforeLag(at, earliest types.Millis, holdsAllOf func(types.Millis) bool) types.Millis {
	for back := UnnoticedLag; at-back-UnnoticedLag > max(c.Copied, earliest); back *= 2 {
		if holdsAllOf(at - back) {
			return at - back - UnnoticedLag
		}
	}
	if c.Copied < earliest {
		return 0
	}
	return c.Copied
}
