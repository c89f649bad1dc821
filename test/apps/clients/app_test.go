//go:build kafka

package clients

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	partitions = 3
	// pace is the time between an application's records.
	pace = 200 * time.Millisecond
	// feedTopic is what all consumers read.
	feedTopic = "feed"
)

// The kinds of client.
const (
	plain         = "plain"
	idempotent    = "idempotent"
	transactional = "transactional"
	classic       = "classic"
	kip848        = "consumer"
	assigned      = "assigned"
	streams       = "streams"
	orders        = "orders"       // Streams with a repartition, a window and a join
	ordersGroup   = "orders-group" // the same with group.protocol=streams
	batching      = "batching"     // an idempotent Java producer with large batches
	tallier       = "tally"        // Streams with an output topic that others write too
	share         = "share"
)

// app is an application with one client, and its record of what the client reported.
type app struct {
	// name is the client id.
	name, library, kind string
	// topic is what a producer writes, or what any other client reads.
	topic string
	// id is the transactional id or group.
	id      string
	driver  *driver
	replies chan string

	mu        sync.Mutex
	writes    []*write
	sends     map[string]*send
	reads     map[string]time.Time // the first time for each value
	rereads   int
	sent      int // the records of a finished load
	progress  progress
	lastError string
	dead      bool
}

type outcome int

const (
	unknown outcome = iota
	stored          // acknowledged or committed
	dropped         // never committed, or aborted
	failed          // a send that reported an error, which does not rule out that it was written
)

// write is a record outside a transaction, or one attempt at a transaction.
type write struct {
	values       []string
	outcome      outcome
	began, ended time.Time
	// committing is when the application asked to commit.
	committing time.Time
}

type send struct {
	write *write
	acked chan bool
}

func newApp(d *driver, library, kind, suffix string) *app {
	name := library + "-" + kind + suffix
	a := &app{name: name, library: library, kind: kind, id: name, driver: d,
		replies: make(chan string, 1), sends: map[string]*send{}, reads: map[string]time.Time{}}
	a.topic = name
	if a.consumes() || a.isStreams() {
		a.topic = feedTopic
	}
	d.apps.Store(name, a)
	return a
}

func (a *app) consumes() bool {
	return a.kind == classic || a.kind == kip848 || a.kind == assigned || a.kind == share
}

func (a *app) isStreams() bool {
	return a.kind == streams || a.kind == orders || a.kind == ordersGroup || a.kind == tallier
}

func (a *app) receive(event, rest string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	value, text, _ := strings.Cut(rest, " ")
	switch event {
	case "done":
		select {
		case a.replies <- value:
		default: // the application has stopped waiting
		}
	case "read":
		if _, again := a.reads[value]; again {
			a.rereads++
		} else {
			a.reads[value] = time.Now()
			a.progress.note(value, time.Now())
		}
	case "sent":
		a.sent, _ = strconv.Atoi(value)
	case "error":
		text, a.dead = rest, a.dead || a.isStreams()
	case "acked", "failed":
		s := a.sends[value]
		s.acked <- event == "acked"
		if a.kind != transactional {
			s.write.ended, s.write.outcome = time.Now(), failed
			if event == "acked" {
				s.write.outcome = stored
				a.progress.note(value, time.Now())
			}
		}
	}
	if text != "" {
		a.lastError = text
	}
}

// call makes a request, repeats it while the library says so, and returns the outcome.
func (a *app) call(ctx context.Context, request ...any) string {
	for {
		a.driver.request(append([]any{a.name}, request...)...)
		select {
		case reply := <-a.replies:
			if reply != "retry" || !pause(ctx) {
				return reply
			}
		case <-ctx.Done():
			return "unknown"
		}
	}
}

func pause(ctx context.Context) bool {
	select {
	case <-time.After(pace):
		return true
	case <-ctx.Done():
		return false
	}
}

func (a *app) update(change func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change()
}

// open creates the client, again if a coordinator is not ready yet.
func (a *app) open(ctx context.Context) {
	for a.call(ctx, "open", a.kind, a.topic, a.id) != "ok" && pause(ctx) {
	}
}

// run keeps a producer writing until stop ends. Requests that are under way then continue until ctx ends.
func (a *app) run(ctx, stop context.Context) {
	for n := 0; pause(stop); n++ {
		switch a.kind {
		case transactional:
			if !a.transact(ctx, func() { pause(ctx) }, nil) {
				return
			}
		case plain, idempotent:
			a.send(a.newWrite(), n%partitions)
		}
	}
}

// writeOnce writes to each partition, and reports whether that succeeded.
func (a *app) writeOnce(ctx context.Context) bool {
	if a.kind == transactional {
		return a.transact(ctx, nil, nil)
	}
	return acked(ctx, a.send(a.newWrite(), 0), a.send(a.newWrite(), 1), a.send(a.newWrite(), 2))
}

func (a *app) newWrite() *write {
	w := &write{began: time.Now()}
	a.update(func() { a.writes = append(a.writes, w) })
	return w
}

// send writes a record with the unique value "PARTITION.NUMBER". In a wider topic, several partitions count as one there.
func (a *app) send(w *write, partition int) *send {
	s, value := &send{w, make(chan bool, 1)}, ""
	a.update(func() {
		value = fmt.Sprint(partition%partitions, ".", len(a.sends))
		a.sends[value], w.values = s, append(w.values, value)
	})
	a.driver.request(a.name, "send", partition, value)
	return s
}

func acked(ctx context.Context, sends ...*send) bool {
	all := true
	for _, s := range sends {
		select {
		case ok := <-s.acked:
			all = all && ok
		case <-ctx.Done():
			return false
		}
	}
	return all
}

// transact writes one transaction across all partitions, and aborts and repeats it after an error.
// midway and beforeCommit run in the first attempt. It returns false if the producer is unusable.
func (a *app) transact(ctx context.Context, midway, beforeCommit func()) bool {
	const attempts = 20
	for range attempts {
		if a.call(ctx, "begin") != "ok" {
			break
		}
		w := a.newWrite()
		reply := a.attempt(ctx, w, midway, beforeCommit)
		midway, beforeCommit = nil, nil
		if reply == "ok" {
			a.update(func() { w.outcome, w.ended = stored, time.Now() })
			return true
		}
		if a.call(ctx, "abort") != "ok" {
			break
		}
		if reply != "unknown" {
			a.update(func() { w.outcome, w.ended = dropped, time.Now() })
		}
		pause(ctx)
	}
	a.update(func() { a.dead = true })
	return false
}

func (a *app) attempt(ctx context.Context, w *write, midway, beforeCommit func()) string {
	a.update(func() { w.outcome = dropped })
	if !acked(ctx, a.send(w, 0)) {
		return "error"
	}
	if midway != nil {
		midway()
	}
	if !acked(ctx, a.send(w, 1), a.send(w, 2)) {
		return "error"
	}
	if beforeCommit != nil {
		beforeCommit()
	}
	a.update(func() { w.outcome, w.committing = unknown, time.Now() })
	return a.call(ctx, "commit")
}

// wroteAgain returns when every partition had acknowledged a write that began after since.
func (a *app) wroteAgain(since time.Time) (at time.Time, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var first firstTimes
	for _, w := range a.writes {
		for _, value := range w.values {
			if w.outcome == stored && w.began.After(since) {
				first.note(value, w.ended)
			}
		}
	}
	return first.latest()
}

// readAgain returns when the application had read, from every partition, a record that isNew accepts.
func (a *app) readAgain(isNew func(value string) bool) (at time.Time, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var first firstTimes
	for value, read := range a.reads {
		if isNew(value) {
			first.note(value, read)
		}
	}
	return first.latest()
}

// firstTimes holds the time of each partition's first event.
type firstTimes [partitions]time.Time

func (f *firstTimes) note(value string, at time.Time) {
	if p, _ := parseValue(value); f[p].IsZero() || at.Before(f[p]) {
		f[p] = at
	}
}

func (f *firstTimes) latest() (at time.Time, complete bool) {
	for _, first := range f {
		if first.IsZero() {
			return at, false
		}
		if first.After(at) {
			at = first
		}
	}
	return at, true
}

func parseValue(value string) (partition, number int) {
	left, right, _ := strings.Cut(value, ".")
	partition, _ = strconv.Atoi(left)
	number, _ = strconv.Atoi(right)
	return partition, number
}

// state returns whether the client is unusable, and its last error.
func (a *app) state() (dead bool, lastError string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.dead, a.lastError
}
