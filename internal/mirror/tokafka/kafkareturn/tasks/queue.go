package tasks

import (
	"slices"
	"sync/atomic"

	"tidemark/internal/core/types"
)

// queue has the partitions that wait for some of a pool's lanes. Kafka's brokers get equal shares of those lanes, so a
// slow broker delays only its own partitions.
type queue struct {
	free []*lane
	// waiting and visits are by Kafka's leader.
	waiting   map[types.BrokerID][]*turn
	visits    map[types.BrokerID]int
	isCrowded atomic.Bool
}

func newQueue(lanes []lane) *queue {
	q := &queue{waiting: map[types.BrokerID][]*turn{}, visits: map[types.BrokerID]int{}}
	for i := range lanes {
		q.free = append(q.free, &lanes[i])
	}
	return q
}

// add puts a retry first, and any other visit last.
func (q *queue) add(t *turn) {
	at := len(q.waiting[t.leader])
	if t.result.Error != "" {
		at = 0
	}
	q.waiting[t.leader] = slices.Insert(q.waiting[t.leader], at, t)
}

// take pairs the next partition with a lane, or returns nil. It prefers a lane that is connected to the partition's leader.
func (q *queue) take() (*turn, *lane) {
	var next *turn
	fewest := Lanes
	for leader, turns := range q.waiting {
		if q.visits[leader] < fewest {
			next, fewest = turns[0], q.visits[leader]
		}
	}
	if next == nil || len(q.free) == 0 {
		return nil, nil
	}
	q.waiting[next.leader] = q.waiting[next.leader][1:]
	if len(q.waiting[next.leader]) == 0 {
		delete(q.waiting, next.leader)
	}
	n := max(0, slices.IndexFunc(q.free, func(l *lane) bool { return l.leader == next.leader }))
	l := q.free[n]
	q.free = slices.Delete(q.free, n, n+1)
	q.visits[next.leader]++
	l.leader = next.leader
	return next, l
}

func (q *queue) release(l *lane) {
	q.free = append(q.free, l)
	q.visits[l.leader]--
}
