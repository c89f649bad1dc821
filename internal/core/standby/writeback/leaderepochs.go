package writeback

import (
	"fmt"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

const (
	// MaxElections is the most elections that an operation holds for one of Kafka's partitions.
	MaxElections = 1000
	// CutoverElections are the most that follow the cutover. One matches the fence's epoch, and the other makes Kafka's leader
	// newer than any that a client can know.
	CutoverElections = 2
)

// StoredOrders describes, for each topic, the order that its replicas had at Kafka before an operation's elections.
func StoredOrders(r *meta.Return) (lines []string) {
	for _, t := range r.Topics {
		var orders []string
		for n, p := range t.Partitions {
			if p.Order != nil {
				orders = append(orders, fmt.Sprintf("partition %d to %v", n, p.Order))
			}
		}
		if len(orders) > 0 {
			lines = append(lines, fmt.Sprintf("topic %s: the replicas of %s", t.Name, strings.Join(orders, ", ")))
		}
	}
	return lines
}

// Elections returns the seconds that Kafka takes for rounds of elections, with a total number of them in all partitions. With
// ZooKeeper, a round counts twice, but the controller makes several requests for each partition, one after the other.
func (l Link) Elections(rounds types.LeaderEpoch, total int64, hasZooKeeper bool) float64 {
	const roundTrips, roundTime = 4, 0.05
	electionsPerSecond := 1000.0
	if hasZooKeeper {
		rounds, electionsPerSecond = (rounds+1)/2, 100
	}
	return float64(rounds)*(roundTrips*l.request()+roundTime) + float64(total)/electionsPerSecond
}
