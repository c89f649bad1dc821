package source

import (
	"slices"
	"sync"
	"time"
)

const (
	// ValidationsAtOnce is how many concurrent validations of topics or groups share a request.
	ValidationsAtOnce = 250
	// batchLinger lets the callers that one response has woken join the next request.
	batchLinger = time.Millisecond
)

// batcher combines concurrent calls that change nothing. It sends one batch at a time, so no request waits behind one
// that a quota has throttled. The first caller of a batch sends it, and the end of its context fails the others too.
type batcher[Q, A any] struct {
	mu   sync.Mutex
	last *callBatch[Q, A] // guarded by mu
}

type callBatch[Q, A any] struct {
	// These are guarded by batcher.mu until isSealed is set.
	names    []string
	queries  []Q
	isSealed bool

	results []A // valid once done is closed
	done    chan struct{}
}

// call returns the result of one query. A batch has each name only once, and send returns a result for each query.
func (b *batcher[Q, A]) call(name string, query Q, send func([]Q) []A) A {
	b.mu.Lock()
	previous, own := b.last, b.last
	if own == nil || own.isSealed || len(own.names) == ValidationsAtOnce || slices.Contains(own.names, name) {
		own = &callBatch[Q, A]{done: make(chan struct{})}
		b.last = own
	}
	place := len(own.names)
	own.names = append(own.names, name)
	own.queries = append(own.queries, query)
	b.mu.Unlock()

	if place == 0 {
		if previous != nil {
			<-previous.done
		}
		time.Sleep(batchLinger)
		b.mu.Lock()
		own.isSealed = true
		b.mu.Unlock()
		own.results = send(own.queries)
		close(own.done)
	}
	<-own.done
	return own.results[place]
}
