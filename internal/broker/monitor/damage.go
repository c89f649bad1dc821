package monitor

import (
	"fmt"
	"maps"
	"slices"
)

// Damage monitors the node's damaged logs. The zero value is ready.
type Damage struct {
	reported map[string]int // the number of ranges, by directory
}

// Poll takes the damaged ranges, by directory, of the logs that are damaged now or were at the last poll.
func (d *Damage) Poll(logs map[string][]string) (events []Event) {
	before := d.reported
	d.reported = map[string]int{}
	for _, dir := range slices.Sorted(maps.Keys(logs)) {
		d.reported[dir] = len(logs[dir])
		var ranges partitionSet
		for _, r := range logs[dir] {
			ranges.add(r)
		}
		switch {
		case len(logs[dir]) > before[dir]:
			events = append(events, Event{LogDamaged, fmt.Sprintf("%s: offsets %s are damaged on this disk; "+
				"they will be copied again if another replica or the source has them", dir, ranges.list("ranges")), true})
		case len(logs[dir]) == 0 && before[dir] > 0:
			events = append(events, Event{LogIntact, dir + ": the log has no damaged records any more", false})
		}
	}
	return events
}
