package kernel

import (
	"container/heap"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"time"
)

// Kernel is virtual time: events in the order of their moments, and the streams
// of random numbers that everything draws from. The zero time is the run's start.
type Kernel struct {
	seed    uint64
	Now     time.Duration
	seq     uint64
	queue   eventHeap
	Steps   int
	streams map[string]Dice
	Trace   uint64 // hash of everything that has happened
	Story   *Story
	Probes  map[string]int
	sites   map[string]bool // Buggify sites, whether they are active in this run
	Buggify bool
	Failure *Failure
}

// event is something that happens at a moment. Events of one moment happen in
// the order in which they were made.
type event struct {
	at   time.Duration
	seq  uint64
	what string
	run  func()
}

// eventHeap implements heap.Interface.
type eventHeap []event

// Len implements heap.Interface.
func (h eventHeap) Len() int { return len(h) }

// Less implements heap.Interface.
func (h eventHeap) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].seq < h[j].seq
}

// Swap implements heap.Interface.
func (h eventHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

// Push implements heap.Interface.
func (h *eventHeap) Push(x any) { *h = append(*h, x.(event)) }

// Pop implements heap.Interface.
func (h *eventHeap) Pop() any {
	old := *h
	e := old[len(old)-1]
	old[len(old)-1] = event{}
	*h = old[:len(old)-1]
	return e
}

// New returns a kernel at time zero. A nil story keeps no lines.
func New(seed uint64, s *Story) *Kernel {
	return &Kernel{seed: seed, streams: map[string]Dice{}, Trace: seed, Story: s, Probes: map[string]int{}, sites: map[string]bool{}}
}

// After makes an event happen d from now; what names its kind in the trace.
func (k *Kernel) After(d time.Duration, what string, run func()) {
	k.seq++
	heap.Push(&k.queue, event{at: k.Now + max(d, 0), seq: k.seq, what: what, run: run})
}

// RunUntil lets events happen until the moment given, the number of steps given
// (0: no bound), or a failure. It reports whether it came to the moment.
func (k *Kernel) RunUntil(end time.Duration, steps int) bool {
	for len(k.queue) > 0 && k.queue[0].at <= end {
		if k.Failure != nil || steps > 0 && k.Steps >= steps {
			return false
		}
		e := heap.Pop(&k.queue).(event)
		// Invariant I-160: virtual time never goes back.
		if e.at < k.Now {
			panic(fmt.Sprintf("I-160: event %s at %v after %v", e.what, e.at, k.Now))
		}
		k.Now = e.at
		k.Steps++
		k.Mix(uint64(e.at), e.what)
		e.run()
	}
	if k.Failure != nil {
		return false
	}
	k.Now = max(k.Now, end)
	return true
}

// Mix adds to the trace.
func (k *Kernel) Mix(n uint64, s string) {
	const prime = 0x100000001b3
	h := k.Trace
	for range 8 {
		h = (h ^ n&0xff) * prime
		n >>= 8
	}
	for i := range len(s) {
		h = (h ^ uint64(s[i])) * prime
	}
	k.Trace = h
}

// Note writes one line of the story, and into the trace.
func (k *Kernel) Note(who, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	k.Mix(uint64(k.Now), text)
	k.Story.Add(k.Now, who, text)
}

// Fail ends the run; the first failure stays.
func (k *Kernel) Fail(invariant, format string, args ...any) {
	if k.Failure != nil {
		return
	}
	k.Failure = &Failure{Invariant: invariant, Text: fmt.Sprintf(format, args...), At: k.Now, Step: k.Steps}
	k.Note("CHECK", "%s broken: %s", invariant, k.Failure.Text)
}

// Failure is what a run found.
type Failure struct {
	Invariant string        // its name in docs/internals/invariants.md, or PANIC
	Text      string        // with the numbers
	At        time.Duration // virtual
	Step      int
}

// String is the failure in one line.
func (f *Failure) String() string {
	return fmt.Sprintf("%s at step %d, %v: %s", f.Invariant, f.Step, f.At, f.Text)
}

// Dice draws from the stream of one name.
type Dice struct{ *rand.Rand }

// NewDice returns the stream that a seed and a stream number determine.
func NewDice(seed, stream uint64) Dice { return Dice{rand.New(rand.NewPCG(seed, stream))} }

// Dice gives the stream of a name; the same seed and name give the same numbers.
func (k *Kernel) Dice(name string) Dice {
	d, ok := k.streams[name]
	if !ok {
		h := fnv.New64a()
		_, _ = h.Write([]byte(name)) // never fails
		d = NewDice(k.seed, h.Sum64())
		k.streams[name] = d
	}
	return d
}

// Chance is true with probability p.
func (d Dice) Chance(p float64) bool { return p > 0 && d.Float64() < p }

// Some is 0, or with probability p something up to most.
func (d Dice) Some(p, most float64) float64 {
	on, x := d.Chance(p), d.Float64()
	if !on {
		return 0
	}
	return x * most
}

// Between draws a time in [lo, hi).
func (d Dice) Between(lo, hi time.Duration) time.Duration {
	if hi <= lo {
		return lo
	}
	return lo + time.Duration(d.Int64N(int64(hi-lo)))
}

// Around draws an exponential time with the mean given, at most eight times it.
func (d Dice) Around(mean time.Duration) time.Duration {
	return min(time.Duration(d.ExpFloat64()*float64(mean)), 8*mean)
}

// Buggified reports whether a rare path is to be taken here: a site is active in a
// quarter of the runs, and then fires a quarter of the time (FoundationDB's BUGGIFY).
func (k *Kernel) Buggified(site string) bool {
	if !k.Buggify {
		return false
	}
	d := k.Dice("buggify " + site)
	active, known := k.sites[site]
	if !known {
		active = d.Chance(0.25)
		k.sites[site] = active
	}
	return active && d.Chance(0.25)
}

// Probe counts that a rare branch was reached.
func (k *Kernel) Probe(name string) { k.Probes[name]++ }

// Pick draws one of the values.
func Pick[T any](d Dice, from ...T) T { return from[d.IntN(len(from))] }
