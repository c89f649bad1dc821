package cluster

import (
	"context"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/partition"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/sim/kernel"
)

// Only the probes of the stall watch feel these faults. A node's logs cannot block on the simulator's disk.

// stalledDisk has the times until which a machine's syncs, and all its writes, take.
type stalledDisk struct {
	syncsUntil, writesUntil time.Duration
	writesFrom              time.Duration
	// wasNeeded is when it was last seen that the cluster could not do without the machine.
	wasNeeded time.Duration
}

const (
	// stallNotice is how long the watch needs to notice a hung disk, and stallMemory how long it then distrusts the disk.
	stallNotice = 12 * time.Second
	stallMemory = 20 * time.Second
)

// disksStall is the profile with slow and hung disks. Nothing else can cost a running node its lease.
func disksStall(o *Options) {
	o.Stalls, o.Brokers, o.MinISR, o.Length = true, 3, 2, max(o.Length, 90*time.Second)
	o.Messages, o.SlowWatch, o.TxnFault, o.Buggify, o.FlushAcks, o.Unclean = kernel.Messages{}, 0, 0, false, false, false
	o.Rates = map[string]float64{"write": 120, "read": 30, "slow-syncs": 3, "hang-disk": 1, "restart-cleanly": 1, "crash": 1}
}

func stallMutation() *kernel.Mutation {
	return &kernel.Mutation{
		Name: "withdraws-for-syncs", Rule: "R10: a broker gives up its registration although its appends complete",
		Finds: []string{"StaysWhileWriting"}, Profile: "cluster-stalls",
		Change: &Mutation{Rules: partition.Rules{WithdrawsForSyncs: true}},
	}
}

func (c *Cluster) slowSyncs(d kernel.Dice) string {
	m, span := c.AnyMachine(d), d.Between(5*time.Second, 40*time.Second)
	m.stalled.syncsUntil = max(m.stalled.syncsUntil, c.Kernel.Now+span)
	return fmt.Sprintf("%s completes no sync for %v", m.Name, span.Round(time.Second))
}

func (c *Cluster) hangDisk(d kernel.Dice) string {
	m, span := c.AnyMachine(d), d.Between(5*time.Second, 60*time.Second)
	if c.Kernel.Now < m.stalled.writesUntil {
		return ""
	}
	m.stalled.writesFrom, m.stalled.writesUntil = c.Kernel.Now, c.Kernel.Now+span
	return fmt.Sprintf("%s completes no write for %v", m.Name, span.Round(time.Second))
}

// diskProbe is server.VirtualOptions.DiskProbe.
func (m *Machine) diskProbe() func(context.Context, bool) {
	if !m.Cluster.Options.Stalls {
		return nil
	}
	return func(ctx context.Context, unsynced bool) {
		hangs := func() bool {
			return m.Kernel.Now < m.stalled.writesUntil || !unsynced && m.Kernel.Now < m.stalled.syncsUntil
		}
		for hangs() {
			if clock.Sleep(ctx, 500*time.Millisecond) != nil {
				return
			}
		}
	}
}

// checkStall is StaysWhileWriting and HungNodeLeaves.
func (m *Machine) checkStall() {
	s, now := &m.stalled, m.Kernel.Now
	if !m.Cluster.Options.Stalls || !m.Serves() || !m.Node.IsReady() || !m.hasCompany() {
		s.wasNeeded = now
		return
	}
	lease, lapsed := m.Cluster.Options.Lease, m.Node.LeaseIsOver()
	lastStall := max(s.writesUntil, s.syncsUntil)
	switch {
	case !lapsed && now > lastStall+stallMemory+lease:
		s.writesFrom, s.writesUntil = 0, 0
	case lapsed && s.writesUntil == 0:
		m.Cluster.Check.fail("StaysWhileWriting", "%s has lost its lease although its appends complete", m.Name)
	case lapsed:
		m.Kernel.Probe("stall: a node has withdrawn")
	case now < s.writesUntil && now > max(s.writesFrom, s.wasNeeded)+stallNotice+2*lease:
		m.Cluster.Check.fail("HungNodeLeaves", "%s keeps its lease although it has completed no write since %v", m.Name, s.writesFrom)
	}
}

// hasCompany reports whether another broker could take over from the machine.
func (m *Machine) hasCompany() bool {
	return control.CanDoWithout(m.Node.Image(), m.ID, func(*meta.Topic) bool { return false })
}
