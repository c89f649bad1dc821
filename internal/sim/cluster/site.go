package cluster

import (
	"context"
	"fmt"
	"time"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	src "tidemark/internal/protocol/source"
	"tidemark/internal/server"
	"tidemark/internal/sim/kernel"
)

// Site is what a cluster has beside others.
type Site struct {
	ID     string // of the cluster
	Prefix string // of its brokers' and its store's names; empty where there is one cluster
	Number int    // among the world's sites
	Host   Host   // nil where there is one cluster
}

// Host is what a cluster needs of a simulation that has several.
type Host interface {
	// Configure adjusts a broker's configuration before each start.
	Configure(cfg *config.Broker)
	// Connect opens a mirror's connection from process p of machine m to its source.
	Connect(m *Machine, p *kernel.Process, cfg *src.Config) host.Source
	// Checker returns the observer that replaces the single-cluster checkers.
	Checker() Observer
}

// Observer is what watches a cluster.
// Observer returns the host's checker, or the cluster's own if it runs alone.
type Observer interface {
	// Look looks at one partition of a process after the process has done something.
	Look(m *Machine, h *Held)
	// Lost takes note of the end of a machine's process; power: unsynced bytes may be gone.
	Lost(m *Machine, power bool)
	// Acked takes note of an acknowledgement with acks=all.
	Acked(m *Machine, id meta.PartitionID, base types.Offset, raw []byte)
	// Stored looks at what the store holds; false if nothing has changed.
	Stored() bool
}

func (c *Cluster) Observer() Observer {
	if c.Host == nil {
		return c.Check
	}
	return c.Host.Checker()
}

func (c *Cluster) storeName() string { return c.Prefix + "store" }

// WatchName is the store as it sends watches: cut off, a broker's image alone stands still.
func (c *Cluster) WatchName() string { return c.storeName() + " watch" }

// mirrorsOf are the connections of a machine's mirrors; nil where there is one cluster.
func (c *Cluster) mirrorsOf(m *Machine) *server.VirtualMirrors {
	if c.Host == nil {
		return nil
	}
	p := m.Process
	var addresses []string
	for _, other := range c.Machines {
		addresses = append(addresses, fmt.Sprintf("%s-%d:9092", c.ID, other.ID))
	}
	transactionsDir := ""
	if c.Options.TxnsMove {
		transactionsDir = kernel.LogDir + "/transactions"
	}
	return &server.VirtualMirrors{
		TransactionsDir: transactionsDir,
		History:         c.Options.History,
		Connect:         func(cfg *src.Config, _ string) host.Source { return c.Host.Connect(m, p, cfg) },
		Ask:             m.askPeer,
		Addresses:       addresses,
		Jitter:          func(n int64) int64 { return m.Kernel.Dice("jitter " + m.Name).Int64N(n) },
	}
}

// askPeer has another broker of the cluster do its part of a verb. Its answer may
// come late: then what was asked may happen long after.
func (m *Machine) askPeer(ctx context.Context, id types.BrokerID, verb string, body []byte, patience time.Duration) ([]byte, error) {
	at := m.Cluster.Machine(id)
	return m.askVerb(ctx, m.Process, at, verb, body, patience)
}

// askVerb asks a broker, here or of another cluster, for a verb's part.
func (m *Machine) askVerb(ctx context.Context, p *kernel.Process, at *Machine, verb string, body []byte, patience time.Duration) ([]byte, error) {
	var out []byte
	var fault error
	lost := m.askFor(ctx, p, at, "verb "+verb, patience, func(reply func(arrived func())) {
		at.Task(func() {
			v := at.Node.Mirrors()
			if v == nil {
				return
			}
			raw, err := v.Verb(at.Node.Context(), verb, body)
			reply(func() { out, fault = raw, err })
		})
	})
	if lost != nil {
		return nil, lost
	}
	return out, fault
}

// askFor sends a request to a machine and waits for its answer. serve runs there
// once it answers requests, and may keep reply.
func (m *Machine) askFor(ctx context.Context, p *kernel.Process, at *Machine, what string, patience time.Duration, serve func(reply func(arrived func()))) error {
	return Exchange(ctx, m.Cluster.net, p, m.Name, at.Name, what, patience, func(reply func(func())) {
		if at.Serves() {
			at.Process.Do(func() { serve(reply) })
		}
	})
}

// Exchange is a request over the network from within a task, and the wait for its answer.
func Exchange(ctx context.Context, net *kernel.Network, p *kernel.Process, from, to, what string, patience time.Duration, serve func(reply func(arrived func()))) error {
	lostErr := &src.Error{Kind: src.ErrUnreachable, Sentence: what + " to " + to + ": no answer in time"}
	return exchange(ctx, net, p, from, to, what, patience, lostErr, serve)
}

// exchange is Exchange with the error to return if no response arrives in time.
func exchange(ctx context.Context, net *kernel.Network, p *kernel.Process, from, to, what string, patience time.Duration,
	lostErr error, serve func(reply func(arrived func()))) error {
	settled, lost := false, false
	once := func(f func()) {
		if !settled && !p.Dead {
			p.Do(func() { settled = true; f() })
		}
	}
	net.Call(from, to, what, patience, func(reply func(func())) {
		serve(func(f func()) { reply(func() { once(f) }) })
	}, func() { once(func() { lost = true }) })
	if err := p.Until(ctx, func() bool { return settled }); err != nil {
		settled = true
		return err
	}
	if lost {
		return lostErr
	}
	return nil
}

// TopicID is the topic's at a site; zero if it has none.
func (c *Cluster) TopicID() types.TopicID { return c.TopicNamed(TopicName) }

// TopicNamed is a topic's id at a site; zero if there is none of the name.
func (c *Cluster) TopicNamed(name string) types.TopicID {
	for _, m := range c.Machines {
		if m.Serves() {
			if t, ok := m.Node.Image().TopicByName(name); ok {
				return t.ID
			}
		}
	}
	return types.TopicID{}
}
