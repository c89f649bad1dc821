package log

import "sync"

// groupCommit lets concurrent callers share one durable write. The first caller of a group
// performs it, so no goroutine is needed.
type groupCommit[T any] struct {
	writing sync.Mutex // held during a write

	mu   sync.Mutex
	next *commitGroup[T] // the group that still accepts items; guarded by mu
}

type commitGroup[T any] struct {
	items []T
	done  chan struct{}
	err   error
}

// do returns the result of a write that began after the call and included item.
func (c *groupCommit[T]) do(item T, write func([]T) error) error {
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
	c.writing.Lock()
	defer c.writing.Unlock()
	defer close(g.done)
	c.mu.Lock()
	c.next = nil
	c.mu.Unlock()
	g.err = write(g.items)
	return g.err
}
