package cluster

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
)

// What the plan does to transactions.

// anyTxnClient picks the present instance of an id, nil if there is none that works.
func (c *Cluster) anyTxnClient(d kernel.Dice) *TxnClient {
	if c.txns == nil || !c.txns.Begun {
		return nil
	}
	x := c.txns.ids[d.IntN(len(c.txns.ids))].Current
	if x == nil || x.Stopped {
		return nil
	}
	return x
}

// txnDie ends a producer's program in the middle of what it does.
func (c *Cluster) txnDie(d kernel.Dice) string {
	x := c.anyTxnClient(d)
	if x == nil {
		return ""
	}
	x.Rest = d.Between(0, 8*time.Second)
	x.Stop("it dies")
	return x.Who()
}

// txnSecond begins a second instance while the first one works on: that one is fenced.
func (c *Cluster) txnSecond(d kernel.Dice) string {
	x := c.anyTxnClient(d)
	if x == nil {
		return ""
	}
	c.txns.Start(x.ID)
	return "a second instance of " + x.ID.Name
}

// txnPause freezes a producer, often for longer than a transaction may take.
func (c *Cluster) txnPause(d kernel.Dice) string {
	x := c.anyTxnClient(d)
	if x == nil {
		return ""
	}
	x.sleeps = d.Between(200*time.Millisecond, 8*time.Second)
	return fmt.Sprintf("%s for %v", x.Who(), x.sleeps.Round(time.Millisecond))
}

// txnLate brings a batch that nobody acknowledged once more, from wherever it was on its way.
func (c *Cluster) txnLate(d kernel.Dice) string {
	x := c.anyTxnClient(d)
	if x == nil || len(x.ID.late) == 0 {
		return ""
	}
	late := x.ID.late[d.IntN(len(x.ID.late))]
	x.sendLate(late, d)
	return fmt.Sprintf("a batch of %s for partition %d", x.ID.Name, late.partition)
}

// sendLate brings a batch once more; nobody waits for the answer.
func (x *TxnClient) sendLate(late lateBatch, d kernel.Dice) {
	c := x.World.Cluster
	leader, _ := c.leader(c.wantTopic, int(late.partition), d, 0)
	x.World.p.Go(&x.World.work, func() {
		_, _ = x.World.request(sending{from: x.Who(), to: c.Machine(leader), req: late.req, timeout: workload.ClientTimeout}, func(_ *Machine, r kmsg.Response) {
			c.Kernel.Probe("transaction: a late batch is answered " + wire.ErrCode(producedOf(r).ErrorCode).Error())
		})
	})
}

// crashTxns stops the leader of a partition of the transactions' topic, and some of the
// producers that it coordinates.
func (c *Cluster) crashTxns(d kernel.Dice) string {
	if c.txns == nil {
		return ""
	}
	at := meta.PartitionID{Topic: c.txns.Topic, Number: int32(d.IntN(TxnPartitions))}
	r := c.Check.ledger(at).record
	if r == nil || r.Leader == types.NoBroker {
		return ""
	}
	m := c.Machine(r.Leader)
	if !m.Up() {
		return ""
	}
	m.crash()
	what := m.Name
	for _, id := range c.txns.ids {
		if x := id.Current; x != nil && !x.Stopped && c.txnPartition(id.Name) == at && d.Chance(0.3) {
			x.Stop("it dies with its coordinator")
			what += ", " + x.Who()
		}
	}
	return what
}
