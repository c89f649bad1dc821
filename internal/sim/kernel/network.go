package kernel

import (
	"fmt"
	"time"
)

// Network carries messages between named nodes: late, out of order, twice or not at all.
type Network struct {
	k    *Kernel
	o    *Messages
	Calm bool // the liveness phase: nothing is lost, delays are short
	// Cut says which directions are cut now: cut[{from, to}] counts the cuts in force.
	Cut map[Direction]int
}

// Messages are the probabilities of what happens to a message.
type Messages struct{ SlowMessage, DropMessage, DuplicateMessage float64 }

// Direction is one way of a link.
type Direction struct{ From, To string }

// NewNetwork returns a network with no link cut.
func NewNetwork(k *Kernel, o *Messages) *Network {
	return &Network{k: k, o: o, Cut: map[Direction]int{}}
}

// Heal restores all links and stops losing, delaying and duplicating messages.
func (n *Network) Heal() {
	n.Calm = true
	clear(n.Cut)
}

// IsCut reports whether messages from one node to another are dropped now.
func (n *Network) IsCut(from, to string) bool { return n.Cut[Direction{from, to}] > 0 }

// Sever cuts the links between two groups of names for a while, in one direction or both, and
// says in which and for how long.
func (n *Network) Sever(d Dice, most time.Duration, from, to []string) string {
	there, back := d.Chance(0.8), d.Chance(0.8)
	span := d.Between(100*time.Millisecond, most)
	cut := func(by int) {
		for _, a := range from {
			for _, b := range to {
				if there {
					n.Cut[Direction{a, b}] += by
				}
				if back {
					n.Cut[Direction{b, a}] += by
				}
			}
		}
	}
	cut(1)
	n.k.After(span, "link back", func() {
		if !n.Calm { // then nothing is cut any more
			cut(-1)
		}
	})
	return fmt.Sprintf("(to it %v, from it %v) for %v", there, back, span.Round(time.Millisecond))
}

// delay draws how long one message takes.
func (n *Network) delay(d Dice) time.Duration {
	base := d.Between(200*time.Microsecond, 3*time.Millisecond)
	if !n.Calm && d.Chance(n.o.SlowMessage) {
		return base + d.Around(800*time.Millisecond)
	}
	return base
}

// Send delivers a message once, twice or never.
func (n *Network) Send(from, to, what string, deliver func()) {
	d := n.k.Dice("network " + from + " " + to)
	if n.IsCut(from, to) || !n.Calm && d.Chance(n.o.DropMessage) {
		n.k.Probe("network: message lost")
		return
	}
	arrive := func() {
		if n.IsCut(from, to) {
			n.k.Probe("network: message lost")
			return
		}
		deliver()
	}
	n.k.After(n.delay(d), what, arrive)
	if !n.Calm && d.Chance(n.o.DuplicateMessage) {
		n.k.Probe("network: message twice")
		n.k.After(n.delay(d), what, arrive)
	}
}

// Call sends a request and brings its answers back. answered runs for each
// answer that arrives, late ones and duplicates too; lost runs once if none has by
// the time-out. serve may keep reply and call it later.
func (n *Network) Call(from, to, what string, timeout time.Duration, serve func(reply func(func())), lost func()) {
	arrived := false
	n.Send(from, to, what, func() {
		serve(func(answered func()) {
			n.Send(to, from, what+" answer", func() {
				arrived = true
				answered()
			})
		})
	})
	n.k.After(timeout, what+" timeout", func() {
		if !arrived {
			n.k.Probe("network: request timed out")
			lost()
		}
	})
}
