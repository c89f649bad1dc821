package failover

import (
	"sync"

	"tidemark/internal/core/meta"
)

// Demand is the set of partitions for whose promotion a client's write is waiting on this node.
// Its zero value is empty.
type Demand struct {
	mu      sync.Mutex
	waiting map[meta.PartitionID]int // requests; guarded by mu
}

// Add counts a waiting request until done is called.
func (d *Demand) Add(id meta.PartitionID) (done func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waiting == nil {
		d.waiting = map[meta.PartitionID]int{}
	}
	d.waiting[id]++
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.waiting[id]--
		if d.waiting[id] == 0 {
			delete(d.waiting, id)
		}
	}
}

// split separates the partitions that a request waits for from the others, and keeps their order.
func (d *Demand) split(list []frozen) (awaited, others []frozen) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.waiting) == 0 {
		return nil, list
	}
	others = make([]frozen, 0, len(list))
	for _, p := range list {
		if d.waiting[p.id] > 0 {
			awaited = append(awaited, p)
		} else {
			others = append(others, p)
		}
	}
	return awaited, others
}
