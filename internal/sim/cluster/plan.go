package cluster

import (
	"context"
	"fmt"
	"time"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/sim/kernel"
)

// clusterActions are those of the system of brokers.
var clusterActions kernel.ActionKinds[*Cluster]

func init() {
	clusterActions = kernel.ActionKinds[*Cluster]{
		{Name: "write", Rate: 120, Do: (*Cluster).write},
		{Name: "read", Rate: 60, Do: (*Cluster).read},
		{Name: "crash", Rate: 2, Do: (*Cluster).CrashOne},
		{Name: "crash-in-write", Rate: 3, Do: (*Cluster).CrashInWrite},
		{Name: "crash-all", Rate: 0.3, Do: (*Cluster).CrashAll},
		{Name: "restart-cleanly", Rate: 1, Do: (*Cluster).RestartCleanly},
		{Name: "cut-link", Rate: 3, Do: (*Cluster).CutLink},
		{Name: "cut-store", Rate: 2, Do: (*Cluster).CutStore},
		{Name: "store-down", Rate: 0.5, Do: (*Cluster).StoreDown},
		{Name: "hold-watch", Rate: 1, Do: (*Cluster).HoldWatch},
		{Name: "expire-lease", Rate: 1, Do: (*Cluster).ExpireLease},
		{Name: "disk-full", Rate: 0.5, Do: (*Cluster).DiskFull},
		{Name: "disk-error", Rate: 0.7, Do: (*Cluster).DiskError},
		{Name: "clock-jump", Rate: 0.5, Do: (*Cluster).ClockJump},
		{Name: "elect-preferred", Rate: 2, Do: (*Cluster).electPreferred},
		{Name: "elect-unclean", Rate: 0.5, Do: (*Cluster).electUnclean},
		{Name: "reassign", Rate: 1, Do: (*Cluster).reassign},
		{Name: "min-isr", Rate: 0.7, Do: (*Cluster).changeMinISR},
		{Name: "recreate", Rate: 0.15, Do: (*Cluster).recreate},
		{Name: "crash-pair", Rate: 0.5, Do: (*Cluster).crashPair},
		{Name: "crash-leader", Rate: 1, Do: (*Cluster).crashLeader},
		{Name: "group-leave", Rate: 2, Do: (*Cluster).groupLeave},
		{Name: "group-pause", Rate: 2, Do: (*Cluster).groupPause},
		{Name: "crash-coordinator", Rate: 1, Do: (*Cluster).crashCoordinator},
		{Name: "delete-records", Rate: 3, Do: (*Cluster).deleteRecords},
		{Name: "backup", Rate: 0.6, Do: (*Cluster).takeBackup},
		{Name: "restore", Rate: 0.2, Do: (*Cluster).restore},
		// Those without a rate are of profiles that name them.
		{Name: "txn-die", Rate: 0, Do: (*Cluster).txnDie},
		{Name: "txn-second", Rate: 0, Do: (*Cluster).txnSecond},
		{Name: "txn-pause", Rate: 0, Do: (*Cluster).txnPause},
		{Name: "txn-late", Rate: 0, Do: (*Cluster).txnLate},
		{Name: "crash-txns", Rate: 0, Do: (*Cluster).crashTxns},
		{Name: "consumer-leave", Rate: 0, Do: (*Cluster).consumerLeave},
		{Name: "consumer-pause", Rate: 0, Do: (*Cluster).consumerPause},
		{Name: "consumer-die", Rate: 0, Do: (*Cluster).consumerDie},
		{Name: "slow-syncs", Rate: 0, Do: (*Cluster).slowSyncs},
		{Name: "hang-disk", Rate: 0, Do: (*Cluster).hangDisk},
	}
}

// Act implements kernel.World.
func (c *Cluster) Act(kind string, d kernel.Dice) string { return clusterActions.Act(c, kind, d) }

func (c *Cluster) write(d kernel.Dice) string {
	l := c.lanes[d.IntN(len(c.lanes))]
	if len(l.Queue) > 4 {
		return ""
	}
	n := 1 + d.IntN(3)
	l.Write(n)
	return fmt.Sprintf("%s (acks %d) writes %d records", l.Who(), l.acks, n)
}

func (c *Cluster) read(d kernel.Dice) string {
	if len(c.readers) > 0 {
		c.readers[d.IntN(len(c.readers))].poll()
	}
	return ""
}

func (c *Cluster) CrashOne(d kernel.Dice) string { return c.AnyMachine(d).Crashed() }

// Crashed crashes a machine and says which, "" if there is none or nothing runs there.
func (m *Machine) Crashed() string {
	if m == nil || !m.Up() {
		return ""
	}
	m.crash()
	return m.Name
}

func (c *Cluster) CrashInWrite(d kernel.Dice) string {
	m := c.AnyMachine(d)
	if !m.Up() {
		return ""
	}
	m.Disk.CrashIn = d.IntN(kernel.Pick(d, 3, 20, 100))
	return fmt.Sprintf("%s after %d more changes of its disk", m.Name, m.Disk.CrashIn)
}

// leading is the machine that the store says leads a partition, nil if none does.
func (c *Cluster) leading(d kernel.Dice) *Machine {
	id, ok := c.anyPartition(d)
	if r := c.Check.ledger(id).record; ok && r != nil {
		return c.Machine(r.Leader)
	}
	return nil
}

func (c *Cluster) crashLeader(d kernel.Dice) string { return c.leading(d).Crashed() }

// crashPair stops a leader and another broker at the same moment.
func (c *Cluster) crashPair(d kernel.Dice) string {
	a, b := c.leading(d), c.AnyMachine(d)
	if a == nil || a == b || !a.Up() || !b.Up() {
		return ""
	}
	a.crash()
	b.crash()
	return a.Name + " and " + b.Name
}

func (c *Cluster) CrashAll(kernel.Dice) string {
	for _, m := range c.Machines {
		m.crash()
	}
	return "all brokers at once"
}

func (c *Cluster) RestartCleanly(d kernel.Dice) string {
	m := c.AnyMachine(d)
	if !m.ShutDown(d.Between(50*time.Millisecond, 3*time.Second)) {
		return ""
	}
	return m.Name + " is stopped and started"
}

// CutLink cuts the link between two brokers, or between a broker and clients, in one direction or both.
func (c *Cluster) CutLink(d kernel.Dice) string {
	a, b := c.AnyMachine(d), c.AnyMachine(d)
	if a == b {
		return ""
	}
	return c.cut(d, a.Name, b.Name)
}

func (c *Cluster) CutStore(d kernel.Dice) string {
	return c.cut(d, c.AnyMachine(d).Name, c.storeName())
}

func (c *Cluster) cut(d kernel.Dice, a, b string) string {
	return fmt.Sprintf("%s and %s %s", a, b, c.net.Sever(d, 12*time.Second, []string{a}, []string{b}))
}

func (c *Cluster) StoreDown(d kernel.Dice) string {
	if c.storeIsDown {
		return ""
	}
	span := d.Between(200*time.Millisecond, 10*time.Second)
	c.storeIsDown = true
	c.Store.SetDown(true)
	c.Kernel.After(span, "store is back", func() {
		c.storeIsDown = false
		c.Store.SetDown(false)
		c.PokeAll()
	})
	return fmt.Sprintf("for %v", span.Round(time.Millisecond))
}

// PokeAll has every watch look.
func (c *Cluster) PokeAll() {
	c.StoreChanged()
	for _, m := range c.Machines {
		if m.link != nil {
			m.link.poke()
		}
	}
}

func (c *Cluster) HoldWatch(d kernel.Dice) string {
	if c.storeIsDown {
		return ""
	}
	span := d.Between(100*time.Millisecond, 5*time.Second)
	c.Store.HoldWatches(true)
	if d.Chance(0.2) {
		c.forgetPast()
	}
	c.Kernel.After(span, "watch goes on", func() {
		if !c.storeIsDown {
			c.Store.HoldWatches(false)
			c.PokeAll()
		}
	})
	return fmt.Sprintf("for %v", span.Round(time.Millisecond))
}

func (c *Cluster) ExpireLease(d kernel.Dice) string {
	m := c.AnyMachine(d)
	if !m.Up() || m.Node.Lease() == 0 {
		return ""
	}
	if seen := c.Check.LeaseOf[m.ID]; seen != nil {
		delete(c.Check.LeaseOf, m.ID) // it ends before its time: no clock can know
	}
	c.Store.ExpireLease(m.Node.Lease())
	c.StoreChanged()
	return "the registration of " + m.Name + " ends"
}

func (c *Cluster) DiskFull(d kernel.Dice) string {
	m := c.AnyMachine(d)
	span, room := d.Between(500*time.Millisecond, 15*time.Second), int64(d.IntN(3000))
	m.Mem.SetCapacity(0)
	m.Mem.SetCapacity(kernel.UsedBytes(m.Mem, "/") + room)
	c.Kernel.Probe("disk: full")
	c.Kernel.After(span, "disk has room", func() { m.Mem.SetCapacity(0) })
	return fmt.Sprintf("%s: %d bytes are left for %v", m.Name, room, span.Round(time.Millisecond))
}

func (c *Cluster) DiskError(d kernel.Dice) string {
	m := c.AnyMachine(d)
	if !m.Up() {
		return ""
	}
	k := m.Disk
	k.FailKinds = kernel.Pick(d, kernel.OpSync, kernel.OpSyncDir, kernel.OpWrite, kernel.OpRename, kernel.OpCreate|kernel.OpRemove, kernel.OpTruncate|kernel.OpLink)
	k.FailIn, k.FailLate = d.IntN(kernel.Pick(d, 2, 20)), d.Chance(0.3)
	return fmt.Sprintf("%s: the %d. operation of kinds %b from now fails", m.Name, k.FailIn+1, k.FailKinds)
}

func (c *Cluster) ClockJump(d kernel.Dice) string {
	m := c.AnyMachine(d)
	by := time.Duration(d.Int64N(int64(4*time.Hour))) - 2*time.Hour
	m.Wall.Offset += by
	return fmt.Sprintf("the wall clock of %s by %v", m.Name, by.Round(time.Second))
}

// anyPartition picks a partition of the present topic, or now and then of the
// offsets; false if there is none.
func (c *Cluster) anyPartition(d kernel.Dice) (meta.PartitionID, bool) {
	if c.Options.hasGroups() && d.Chance(0.3) {
		return meta.PartitionID{Topic: c.offsetsTopic, Number: int32(d.IntN(offsetsPartitions))}, c.Check.hasOffsets
	}
	if c.txns != nil && d.Chance(0.4) {
		return meta.PartitionID{Topic: c.txns.Topic, Number: int32(d.IntN(TxnPartitions))}, c.Check.hasTxns
	}
	n := int32(d.IntN(c.Options.Partitions))
	return meta.PartitionID{Topic: c.Topic, Number: n}, !c.Topic.IsZero()
}

func (c *Cluster) electPreferred(d kernel.Dice) string { return c.elect(d, false) }

func (c *Cluster) electUnclean(d kernel.Dice) string { return c.elect(d, true) }

func (c *Cluster) elect(d kernel.Dice, unclean bool) string {
	id, ok := c.anyPartition(d)
	if !ok {
		return ""
	}
	return c.ElectFor(d, id, unclean)
}

// ElectFor is the operator who asks for an election.
func (c *Cluster) ElectFor(d kernel.Dice, id meta.PartitionID, unclean bool) string {
	what := fmt.Sprintf("elect (unclean %v) for partition %d", unclean, id.Number)
	if !c.Operate(d, what, func(m *Machine) error {
		ctx, cancel := m.Process.WithTimeout(m.Node.Context(), 5*time.Second)
		defer cancel()
		return m.Node.Cluster().ElectLeaders(ctx, []meta.PartitionID{id}, unclean)[0]
	}) {
		return ""
	}
	return what
}

func (c *Cluster) reassign(d kernel.Dice) string {
	id, ok := c.anyPartition(d)
	var all []types.BrokerID
	for _, m := range c.Machines {
		all = append(all, m.ID)
	}
	d.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	target := all[:c.Options.Replicas]
	if d.Chance(0.1) {
		target = nil // take it back
	}
	what := fmt.Sprintf("reassign partition %d to %v", id.Number, target)
	if !ok || !c.Operate(d, what, func(m *Machine) error {
		return m.Node.Cluster().Reassign(m.Node.Context(), []api.Reassignment{{Partition: id, Replicas: target}})[0]
	}) {
		return ""
	}
	return what
}

// changeMinISR alters min.insync.replicas of the topic.
func (c *Cluster) changeMinISR(d kernel.Dice) string {
	topic, n := c.Topic, 1+d.IntN(c.Options.Replicas)
	if c.mutation.keepsELR {
		return c.lowerMinISR()
	}
	what := fmt.Sprintf("min.insync.replicas := %d", n)
	if topic.IsZero() || !c.Operate(d, what, func(m *Machine) error { return c.setMinISR(m, topic, n) }) {
		return ""
	}
	return what
}

func (c *Cluster) setMinISR(m *Machine, topic types.TopicID, n int) error {
	configs := c.Options.TopicConfigs()
	configs["min.insync.replicas"] = fmt.Sprint(n)
	return m.Node.Plan(func(i *meta.Image) ([]meta.Plan, error) {
		if _, ok := i.Topic(topic); !ok {
			return nil, nil
		}
		return control.AlterTopicConfigs(i, topic, configs, n, m.Node.Me(), m.Node.Limits())
	})
}

// lowerMinISR is the mutation of R12: the field changes and the ELR stays.
func (c *Cluster) lowerMinISR() string {
	out := ""
	for n := range int32(c.Options.Partitions) {
		key := meta.KeysOf("cluster").Partition(c.Topic, n)
		kv, _, err := c.Store.Get(context.Background(), key)
		if err != nil || kv.ModRevision == 0 {
			continue
		}
		rec, err := meta.DecodePartition(key, kv.Value)
		if err != nil || len(rec.ELR) == 0 || rec.MinISR == 1 {
			continue
		}
		next := rec.Clone()
		next.MinISR = 1
		_, err = c.Store.Txn(context.Background(), metastore.Txn{If: []meta.Compare{meta.ModRevisionIs(key, kv.ModRevision)}, Then: []meta.Op{meta.Put(key, next.Encode())}})
		if err == nil {
			out = "min ISR := 1, the ELR stays"
		}
	}
	c.StoreChanged()
	return out
}

// recreate deletes the topic and makes it anew.
func (c *Cluster) recreate(d kernel.Dice) string {
	topic := c.Topic
	if topic.IsZero() || c.wantTopic != topic {
		return ""
	}
	if !c.Operate(d, "delete the topic", func(m *Machine) error {
		return m.Node.Plan(func(i *meta.Image) ([]meta.Plan, error) {
			if _, ok := i.Topic(topic); !ok {
				return nil, nil
			}
			p, err := control.DeleteTopic(i, topic, m.Node.Me())
			return []meta.Plan{p}, err
		})
	}) {
		return ""
	}
	c.Kernel.Probe("operator: topic made again")
	c.wantTopic = types.TopicID{}
	c.OrderTopic()
	return "the topic is deleted and made again"
}
