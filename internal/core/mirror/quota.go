package mirror

import "tidemark/internal/core/types"

// throttleShownFor is how long a withheld fetch explains a partition's lag. It
// outlasts Kafka's default quota window, so the reason does not flicker.
const throttleShownFor = types.Millis(15_000)

const throttledDetail = "a client quota at the source is withholding fetch responses"

// throttled records the source's range. The fetch stays outstanding: nothing was
// learned about whether the logs agree.
func (p *Partition) throttled(now types.Millis, own *Own, ev Throttled) {
	if !p.isDue(ev.Ticket, comparing, fetching) {
		return
	}
	p.throttledUntil = now + throttleShownFor
	p.see(now, own, types.NoLeaderEpoch, ev.LogStart, ev.LogEnd)
}

// isThrottled reports whether a quota keeps the partition from catching up or from comparing its log.
func (p *Partition) isThrottled(now types.Millis, own *Own) bool {
	return now < p.throttledUntil && p.hasSource && (p.phase == comparing || p.phase == probing || p.facts.End != own.LogEnd)
}
