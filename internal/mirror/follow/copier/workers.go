package copier

import "sync"

// workersPerShard bounds the goroutines that wait for one shard. More would only hold memory,
// because a shard runs one event at a time.
const workersPerShard = 16

// workers runs the steps of copiers on a bounded number of goroutines. Each shard has its own, so
// a shard that hangs on its disk delays no other. A copier has only a few steps outstanding, which
// bounds the queues. The zero value is ready to use.
type workers struct {
	mu     sync.Mutex
	shards map[int]*shardWorkers // guarded by mu
}

type shardWorkers struct {
	running int
	queue   []func()
}

// run has f called on a new goroutine from spawn, or on the next one that is free.
func (w *workers) run(shard int, spawn func(func()), f func()) {
	w.mu.Lock()
	s := w.shards[shard]
	if s == nil {
		if s = new(shardWorkers); w.shards == nil {
			w.shards = map[int]*shardWorkers{}
		}
		w.shards[shard] = s
	}
	if s.running == workersPerShard {
		s.queue = append(s.queue, f)
		w.mu.Unlock()
		return
	}
	s.running++
	w.mu.Unlock()
	spawn(func() {
		for next := f; next != nil; next = w.next(s) {
			next()
		}
	})
}

// next returns a worker's next function, or nil to end the worker.
func (w *workers) next(s *shardWorkers) (f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(s.queue) == 0 {
		s.running, s.queue = s.running-1, nil
		return nil
	}
	f, s.queue[0] = s.queue[0], nil
	s.queue = s.queue[1:]
	return f
}

// spawn runs f, which steps the copier, in the background.
func (c *Copier) spawn(f func()) { c.set.workers.run(c.part.Shard(), c.link.Spawn, f) }

// probeQueues is the number of queues for each source broker's probes. A probe reads a file and waits
// for the source, and all partitions need one after a start or a failback.
const probeQueues = 8

// probeQueue keeps a source broker that hangs from delaying the probes of the others.
func (c *Copier) probeQueue() int {
	leader := c.leader.Load()
	if leader == nil {
		return -1
	}
	return int(leader.broker)*probeQueues + c.part.Shard()%probeQueues
}
