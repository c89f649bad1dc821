package cluster

import (
	"fmt"
	"log/slog"
	"sync"
	"time"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore/mem"
	"tidemark/internal/sim/kernel"
)

// Cluster is a run of one cluster: brokers that replicate, the metadata store,
// clients and operators.
type Cluster struct {
	// LastEvents has the time of the latest event of each kind.
	LastEvents map[string]time.Duration
	// MarkersWaitUntil delays the transaction markers that one broker asks another for, as a dead replica does at Kafka.
	MarkersWaitUntil time.Duration

	Kernel    *kernel.Kernel
	Options   *Options
	mutation  *Mutation
	net       *kernel.Network
	Store     *mem.Store
	Machines  []*Machine
	lanes     []*lane
	readers   []*reader
	members   []*member
	consumers []*consumerMember
	clients   *kernel.Process // of readers that use the wire; nil where none does
	txns      *TxnWorld       // nil: there are no transactions
	Check     *Judge
	Site

	storeIsDown   bool
	lastAdvance   time.Duration
	wantTopic     types.TopicID // the present topic's id; zero while it is deleted
	Topic         types.TopicID // as the store has it, zero if there is none
	clientWork    sync.WaitGroup
	offsetsTopic  types.TopicID // of __consumer_offsets; zero without groups
	backup        *metadataBackup
	restores      restores
	stopped       bool // no process starts: an operator restores the metadata
	pids          types.ProducerID
	manual        bool // a script starts what has stopped
	healed        bool
	healedAt      time.Duration
	registrations map[string]life // registrations that were sent, by their bytes
	Logger        *slog.Logger
}

// life is one process of a machine.
type life struct {
	m *Machine
	n int
}

// TopicName is the topic that clients write and read.
const TopicName = "orders"

// New creates a cluster's store and machines and schedules their start.
// The caller adds clients and the topic, and advances the store's clock.
func New(k *kernel.Kernel, net *kernel.Network, o *Options, m *Mutation, s Site) *Cluster {
	c := &Cluster{Kernel: k, Options: o, mutation: m, net: net, Site: s, Store: mem.New(), pids: 1000, registrations: map[string]life{}, Logger: slog.New(slog.DiscardHandler)}
	c.Check = newJudge(c)
	for i := range o.Brokers {
		c.Machines = append(c.Machines, newMachine(c, types.BrokerID(i+1)))
	}
	for i, m := range c.Machines {
		k.After(time.Duration(i)*time.Millisecond, "boot", m.boot)
	}
	return c
}

// newStandalone creates a cluster that runs alone, with its own clients and checkers.
func newStandalone(seed uint64, o *Options, m *Mutation, s *kernel.Story) *Cluster {
	k := kernel.New(seed, s)
	k.Buggify = o.Buggify
	c := New(k, kernel.NewNetwork(k, &o.Messages), o, m, Site{ID: "cluster"})
	if o.Wire {
		c.clients = kernel.NewProcess(k, "clients", 1)
	}
	for p := range o.Partitions {
		for i := range o.Producers {
			acks := int16(-1)
			if i > 0 && i%2 == 0 {
				acks = 1
			}
			c.lanes = append(c.lanes, newLane(c, i, p, acks))
		}
		for i := range o.Consumers {
			c.readers = append(c.readers, newReader(c, i, p))
		}
	}
	c.advanceStore()
	c.OrderTopic()
	c.orderGroups()
	c.orderTxns()
	return c
}

// clusterStepsMost bounds a run: an ordinary one has some ten thousand steps, one
// that takes all of the liveness phase a few hundred thousand.
const clusterStepsMost = 600_000

// Bounds implements kernel.World.
func (c *Cluster) Bounds() (time.Duration, time.Duration, int) {
	return c.Options.Length, c.Options.Calm, clusterStepsMost
}

// End implements kernel.World.
func (c *Cluster) End() {
	for _, m := range c.Machines {
		if m.Process != nil && !m.Process.Dead {
			m.Process.Discard()
		}
	}
	if c.clients != nil {
		c.clients.Discard()
	}
	if c.txns != nil {
		c.txns.p.Discard()
	}
}

// Machine returns a broker's machine, nil for an unknown ID.
func (c *Cluster) Machine(id types.BrokerID) *Machine {
	if id < 1 || int(id) > len(c.Machines) {
		return nil
	}
	return c.Machines[id-1]
}

// AnyMachine draws a machine, running or not.
func (c *Cluster) AnyMachine(d kernel.Dice) *Machine { return c.Machines[d.IntN(len(c.Machines))] }

// advanceStore moves the store's clock now and then, so that leases end of which nobody asks.
func (c *Cluster) advanceStore() {
	c.StoreNow()
	c.StoreChanged()
	c.Kernel.After(250*time.Millisecond, "store clock", c.advanceStore)
}

// StoreNow moves the store's clock, by which leases end, to the present moment: a lease that is
// granted or kept alive lives for all of its time from then on, as its holder counts.
func (c *Cluster) StoreNow() {
	c.Store.Advance(c.Kernel.Now - c.lastAdvance)
	c.lastAdvance = c.Kernel.Now
}

// StoreChanged looks at what was written, and has the watches see it.
func (c *Cluster) StoreChanged() {
	if !c.Observer().Stored() {
		return
	}
	for _, m := range c.Machines {
		if m.Process != nil && m.link != nil {
			m.link.poke()
		}
	}
}

// Image is what some broker that runs believes; nil if none does.
func (c *Cluster) Image(d kernel.Dice) *meta.Image {
	m := c.AnyMachine(d)
	if !m.Serves() {
		return nil
	}
	return m.Node.Image()
}

// Operate has some broker do an operator's request as a task; said tells the outcome.
func (c *Cluster) Operate(d kernel.Dice, what string, do func(m *Machine) error) bool {
	at := d.IntN(len(c.Machines))
	for i := range c.Machines {
		m := c.Machines[(at+i)%len(c.Machines)]
		if !m.Serves() {
			continue
		}
		m.Task(func() {
			err := do(m)
			if err != nil {
				c.Kernel.Note("operator", "%s: %v", what, err)
			} else {
				c.Kernel.Note("operator", "%s: done", what)
			}
		})
		return true
	}
	return false
}

// OrderTopic has the topic made, until it is there.
func (c *Cluster) OrderTopic() {
	d := c.Kernel.Dice("topic")
	if c.wantTopic.IsZero() {
		var id types.TopicID
		for i := range id {
			id[i] = byte(d.IntN(256))
		}
		c.wantTopic = id
	}
	want := c.wantTopic
	c.Kernel.After(200*time.Millisecond, "topic ordered", func() {
		if c.wantTopic != want || c.Topic == want {
			return
		}
		c.Operate(d, "create the topic", func(m *Machine) error { return c.createTopic(m, want) })
		c.Kernel.After(time.Second, "topic ordered", c.OrderTopic)
	})
}

func (c *Cluster) createTopic(m *Machine, id types.TopicID) error {
	assignment := make([][]types.BrokerID, c.Options.Partitions)
	for p := range assignment {
		for i := range c.Options.Replicas {
			assignment[p] = append(assignment[p], types.BrokerID((p+i)%c.Options.Brokers+1))
		}
	}
	r := control.CreateTopicRequest{
		Name: TopicName, ID: id, Partitions: int32(c.Options.Partitions), ReplicationFactor: c.Options.Replicas, Assignment: assignment,
		Configs: c.Options.TopicConfigs(), MinISR: c.Options.MinISR, TimelineID: "timeline-" + id.String(),
	}
	return m.Node.Plan(func(i *meta.Image) ([]meta.Plan, error) {
		switch t, ok := i.TopicByName(TopicName); {
		case ok && t.ID == id:
			return nil, nil
		case ok: // its deletion came to nothing
			p, err := control.DeleteTopic(i, t.ID, m.Node.Me())
			return []meta.Plan{p}, err
		}
		return control.CreateTopic(i, r, m.Node.Me(), m.Node.Limits())
	})
}

// Heal ends all faults.
func (c *Cluster) Heal() {
	c.Kernel.Note("PLAN", "all faults end")
	c.net.Heal()
	c.Kernel.Buggify = false
	c.BeginCalm()
	for _, m := range c.Machines {
		m.Heal()
	}
	for _, g := range c.members {
		if g.away {
			g.back()
		}
	}
	for _, g := range c.consumers {
		g.back()
	}
	c.raiseVaults()
	if c.txns != nil {
		c.txns.heal()
	}
	if c.wantTopic.IsZero() {
		c.OrderTopic()
	}
	c.StoreChanged()
	c.push()
}

// BeginCalm records the start of the liveness phase and ends the faults of the metadata store.
func (c *Cluster) BeginCalm() {
	c.healed, c.healedAt = true, c.Kernel.Now
	c.storeIsDown = false
	c.Store.SetDown(false)
	c.Store.HoldWatches(false)
	c.Store.ReleaseLate()
}

// push has clients go on after the faults: a record and a read each, now and then, and
// an operator who elects where only that helps.
func (c *Cluster) push() {
	for _, l := range c.lanes {
		if len(l.Queue) == 0 {
			l.Write(1)
		}
	}
	for _, r := range c.readers {
		r.poll()
	}
	c.ElectStuck()
	c.Kernel.After(2*time.Second, "clients go on", c.push)
}

// ElectStuck is the operator who allows an unclean election where a replica cannot report its log.
// Every other partition must recover without one (R11).
func (c *Cluster) ElectStuck() {
	if c.Kernel.Now-c.healedAt < 20*time.Second {
		return
	}
	image := c.Image(c.Kernel.Dice("heal"))
	if image == nil {
		return
	}
	for p := range image.Partitions() {
		if p.Record != nil && control.NeedsLeader(image, p.Record) && !p.Record.UncleanOnce && len(control.Diagnose(image, p).WaitingFor) > 0 {
			c.Kernel.Probe("operator: unclean election after the faults")
			id := p.ID
			c.Operate(c.Kernel.Dice("heal"), fmt.Sprintf("elect uncleanly for partition %d", id.Number), func(m *Machine) error {
				ctx, cancel := m.Process.WithTimeout(m.Node.Context(), 10*time.Second)
				defer cancel()
				return m.Node.Cluster().ElectLeaders(ctx, []meta.PartitionID{id}, true)[0]
			})
		}
	}
}

// Unfinished says what has not converged, "" if everything has.
func (c *Cluster) Unfinished() string {
	for _, m := range c.Machines {
		if !m.Serves() {
			return m.Name + " doesn't serve"
		}
	}
	if c.wantTopic.IsZero() || c.Topic != c.wantTopic {
		return "the topic isn't there"
	}
	image := c.Machines[0].Node.Image()
	parts := 0
	for p := range image.PartitionsOf(c.Topic) {
		parts++
		if why := c.Behind(p); why != "" {
			return fmt.Sprintf("partition %d: %s", p.ID.Number, why)
		}
	}
	if parts != c.Options.Partitions {
		return fmt.Sprintf("%d partitions", parts)
	}
	for _, l := range c.lanes {
		if l.topic != c.Topic || l.AckedSince < c.healedAt {
			return l.Who() + " has no record acknowledged since the faults ended"
		}
	}
	for _, r := range c.readers {
		if why := r.behind(); why != "" {
			return why
		}
	}
	if why := c.groupsUnfinished(image); why != "" {
		return why
	}
	return c.txnsUnfinished(image)
}

// Behind says what one partition lacks.
func (c *Cluster) Behind(p *meta.Partition) string {
	r := p.Record
	if r == nil {
		return "its record can't be read"
	}
	if len(r.ISR) != len(r.Replicas) || len(r.Adding)+len(r.Removing) > 0 {
		return fmt.Sprintf("in sync are %v of %v (adding %v, removing %v), leader %d", r.ISRIDs(), r.Replicas, r.Adding, r.Removing, r.Leader)
	}
	var end types.Offset
	for i, id := range r.Replicas {
		part, ok := c.Machine(id).Node.Broker().Partition(p.ID.Topic, p.ID.Number)
		if !ok {
			return fmt.Sprintf("broker %d doesn't hold it", id)
		}
		v, ok := part.View()
		if !ok || v.Offline != nil {
			return fmt.Sprintf("broker %d: not open, or offline: %v", id, v.Offline)
		}
		if i == 0 {
			end = v.LogEnd
		}
		if v.LogEnd != end || v.HighWatermark != v.LogEnd {
			return fmt.Sprintf("broker %d: [%d, %d) hw %d, the first replica ends at %d", id, v.LogStart, v.LogEnd, v.HighWatermark, end)
		}
	}
	return ""
}

// Final reads everything once more and compares the replicas byte for byte.
func (c *Cluster) Final() { c.Check.final() }

// txnFault draws what happens to a transaction at the store.
func (c *Cluster) txnFault() mem.Fault {
	return kernel.DrawStoreFault(c.net, c.Store, c.Options.TxnFault, c.StoreChanged)
}
