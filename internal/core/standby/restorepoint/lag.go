package restorepoint

import "tidemark/internal/core/types"

// UnnoticedLag is the most that a partition can lag without the history saying that it is behind.
const UnnoticedLag types.Millis = 60_000

// Holding says whether the restored partitions have all that the history knew the source to have at some time.
type Holding int

// The results of that comparison.
const (
	HoldingUnknown Holding = iota
	HoldsLess
	HoldsAll
)

// BeforeLag returns ever earlier times, from GroupsAt on, to whose offsets the groups must go back. Offsets can decrease,
// so each of them counts. isEnough reports whether the last one precedes the lag of every restored partition. Those can
// have lagged for far less time than the mirror's slowest, so it asks for their holding. The history begins at earliest.
func (c Choice) BeforeLag(at, earliest types.Millis, holding func(types.Millis) Holding) (times []types.Millis, isEnough bool) {
	times = []types.Millis{c.GroupsAt}
	complete := c.Copied
	if c.Flaw != 0 || c.Topics != nil { // the ends of a point can be older than Copied
		complete = min(complete, c.GroupsAt) - Margin
	}
	for back := UnnoticedLag; ; back *= 2 {
		asked, before := at-back, at-back-UnnoticedLag
		if before <= complete { // it is tried once, because it leaves out new topics and logs that the source has replaced
			asked, before, complete = complete, complete, 0
		}
		if before < earliest {
			return times, false
		}
		held := holding(asked)
		if held == HoldingUnknown {
			return times, false
		}
		if before < c.GroupsAt {
			times = append(times, before)
		}
		if held == HoldsAll {
			return times, true
		}
	}
}
