package dirfiles

import (
	"sync"
	"time"
)

// After a write for crowdMin callers or more, the next one waits up to gatherSteps steps while callers keep
// arriving. A failover would otherwise sync as fast as the disk can, for a few each. A step is half as long
// as the last write, within bounds, because a checkpoint file grows with the number of partitions.
// The simulator has one caller at a time, so it never waits.
const (
	crowdMin      = 4
	minGatherStep = time.Millisecond
	maxGatherStep = 10 * time.Millisecond
	gatherSteps   = 10
)

// GroupCommit lets concurrent callers share one durable write. The first caller of a group
// performs it, so no goroutine is needed.
type GroupCommit[T any] struct {
	Writing sync.Mutex    // held during a write
	step    time.Duration // zero unless the last write had crowdMin items; guarded by Writing
	ended   time.Time     // of the last write; guarded by Writing

	mu   sync.Mutex
	next *commitGroup[T] // the group that still accepts items; guarded by mu
}

type commitGroup[T any] struct {
	items []T
	done  chan struct{}
	err   error
}

// Do returns the result of a write that began after the call and included item.
func (c *GroupCommit[T]) Do(item T, write func([]T) error) error {
	c.mu.Lock()
	first := c.next == nil
	if first {
		c.next = &commitGroup[T]{done: make(chan struct{}), err: ErrOffline} // the result if write panics
	}
	g := c.next
	g.items = append(g.items, item)
	c.mu.Unlock()
	if !first {
		<-g.done
		return g.err
	}
	c.Writing.Lock()
	defer c.Writing.Unlock()
	defer close(g.done)
	if c.step > 0 && time.Since(c.ended) > gatherSteps*c.step {
		c.step = 0
	}
	for step, size := 0, 0; c.step > 0 && step < gatherSteps && size < c.size(g); step++ {
		size = c.size(g)
		time.Sleep(c.step)
	}
	c.mu.Lock()
	c.next = nil
	c.mu.Unlock()
	began := time.Now()
	g.err = write(g.items)
	c.ended = time.Now()
	c.step = gatherStep(len(g.items), c.ended.Sub(began))
	return g.err
}

func (c *GroupCommit[T]) size(g *commitGroup[T]) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(g.items)
}

func gatherStep(items int, took time.Duration) time.Duration {
	if items < crowdMin {
		return 0
	}
	return min(max(took/2, minGatherStep), maxGatherStep)
}
