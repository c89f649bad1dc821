package elections

import (
	"cmp"
	"time"

	"tidemark/internal/core/types"
)

const (
	// With ZooKeeper, the controller reorders one partition at a time and does nothing else meanwhile. The size of a request
	// therefore starts small, and follows what the controller does in requestTime.
	fewestChanges, mostChanges = 50, 1000
	requestTime                = 2 * time.Second
)

// Elector holds elections, and remembers what they have shown about Kafka's controller. The zero value is ready, and one
// goroutine may use it at a time.
type Elector struct {
	// step is what a new order and an election together add to an epoch, or 0 before the first one. It is 2 with ZooKeeper.
	step types.LeaderEpoch
	// changes is the size of the next request, or 0.
	changes int
	// shortest is the time of the shortest round, and perChange a partition's share of the latest round that was full.
	shortest, perChange time.Duration
}

// Step returns the most that one round adds to an epoch.
func (e *Elector) Step() types.LeaderEpoch { return cmp.Or(e.step, 2) }

// Estimate returns the time that Kafka would take to add some numbers to the epochs of as many partitions, at the speed of the
// rounds so far.
func (e *Elector) Estimate(missing []types.LeaderEpoch) time.Duration {
	var rounds, changes time.Duration
	for _, n := range missing {
		own := time.Duration((max(0, n) + e.Step() - 1) / e.Step())
		rounds, changes = max(rounds, own), changes+own
	}
	return max(rounds*e.shortest, changes*e.perChange)
}

func (e *Elector) requestSize() int { return cmp.Or(e.changes, fewestChanges) }

// measure takes the time of a round. One that had room for more changes consists mostly of round trips.
func (e *Elector) measure(changes int, took time.Duration) {
	e.shortest = min(cmp.Or(e.shortest, took), took)
	if changes < e.requestSize() && took < requestTime {
		return
	}
	e.perChange = took / time.Duration(changes)
	fitting := int(requestTime / max(e.perChange, 1))
	e.changes = max(fewestChanges, min(fitting, 4*changes, mostChanges))
}
