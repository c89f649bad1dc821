package mirrors

import (
	"fmt"
	"time"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/role/failover"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
)

// pen is one producer of one partition, which writes wherever the partition may be
// written, to another cluster too. It is at home at one site, and nothing tells it that
// another was promoted.
type pen struct {
	workload.Producer
	w  *world
	at int // the site that it writes to
	// unled counts answers in a row that nobody leads there.
	unled int
}

// unledMost is how often a producer is told that nobody leads before it goes elsewhere,
// once the faults are over: a mirror that has failed before it took over any history
// answers nobody, and may stay so.
const unledMost = 50

func newPen(w *world, number, partition int) *pen {
	home := number % w.o.Sites
	l := &pen{Producer: workload.NewProducer(w.k, number, partition), w: w, at: home}
	l.Producer.Renew, l.Producer.Send = l.renew, l.send
	return l
}

func (l *pen) renew(always bool) {
	if always || l.ProducerID == 0 {
		l.w.pids++
		l.ProducerID, l.Seq = l.w.pids, 0
	}
}

// behind says what the producer lacks after the faults.
func (l *pen) behind() string {
	if l.AckedSince >= l.w.healedAt {
		return ""
	}
	for _, c := range l.w.sites {
		if r := c.record(meta.PartitionID{Topic: c.TopicID(), Number: l.Partition}); r != nil && r.Writable {
			return l.Who() + " has no record acknowledged since the faults ended"
		}
	}
	return ""
}

// leaderAt finds who may lead a partition of a site, as metadata requests tell.
func (c *site) leaderAt(d kernel.Dice, number int32, before types.BrokerID) types.BrokerID {
	if image := c.Image(d); image != nil {
		if t, ok := image.TopicByName(cluster.TopicName); ok {
			if r, _ := image.Partition(t.ID, number); r != nil && r.Leader != types.NoBroker {
				return r.Leader
			}
		}
	}
	if before != 0 {
		return before
	}
	return types.BrokerID(d.IntN(len(c.Machines)) + 1)
}

// send makes one attempt.
func (l *pen) send() {
	d := l.Kernel.Dice("clients " + l.Who())
	c := l.w.sites[l.at]
	if l.Believes == 0 || d.Chance(0.1) {
		l.Believes = c.leaderAt(d, l.Partition, l.Believes)
	}
	m := c.Machine(l.Believes)
	l.Attempt(l.w.net, m, func(raw []byte) (types.Offset, error) {
		t, ok := m.Node.Image().TopicByName(cluster.TopicName)
		if !ok {
			return 0, wire.ErrUnknownTopicOrPartition
		}
		l.w.check.attempted(m, meta.PartitionID{Topic: t.ID, Number: l.Partition}, raw)
		return m.Produce(t.ID, l.Partition, raw, -1)
	}, l.answered)
}

func (l *pen) answered(err error) {
	l.Sent++
	if err == nil {
		l.unled = 0
		l.Acknowledged()
		l.w.check.writes++
		l.Next()
		return
	}
	d := l.Kernel.Dice("clients " + l.Who())
	wait := d.Between(20*time.Millisecond, 300*time.Millisecond)
	switch code := api.CodeOf(err); code {
	case wire.ErrOutOfOrderSequenceNumber, wire.ErrUnknownProducerID, wire.ErrInvalidProducerEpoch:
		l.Anew()
	case wire.ErrNotLeaderOrFollower:
		l.Believes = 0
		if l.unled++; l.w.healed && l.unled%unledMost == 0 {
			l.at = (l.at + 1) % l.w.o.Sites
		}
	case wire.ErrRequestTimedOut:
		l.Kernel.Probe("producer: timed out")
		l.Believes = 0
	default:
		// Read-only, or not here: its operator points it elsewhere in time.
		l.Kernel.Probe("producer: " + code.Error())
		l.Believes = 0
		wait += d.Around(400 * time.Millisecond)
		if !d.Chance(l.w.o.Loyal) || l.w.healed {
			l.at = (l.at + 1 + d.IntN(l.w.o.Sites)) % l.w.o.Sites
		}
	}
	l.Kernel.After(wait, "produce again", l.send)
}

// groupsAt are the groups whose consumers are at a site; mirrors bring their offsets elsewhere.
func groupsAt(number int) []string {
	return []string{"readers-" + siteNames[number:number+1], "billing-" + siteNames[number:number+1]}
}

// commit is a consumer that reads at a site up to what it may, and commits it.
func (w *world) commit(d kernel.Dice) string {
	c := w.sites[d.IntN(len(w.sites))]
	name, number := kernel.Pick(d, groupsAt(c.Number)...), int32(d.IntN(w.o.Partitions))
	m := c.AnyMachine(d)
	if !m.Serves() {
		return ""
	}
	return w.commitAs(d, m, name, number, types.Offset(d.IntN(3)))
}

// commitAs is a consumer of a group that commits so much less than it may read.
func (w *world) commitAs(d kernel.Dice, m *cluster.Machine, name string, number int32, back types.Offset) string {
	c := m.Cluster
	lead := c.Machine(w.siteOf(c).leaderAt(d, number, 0))
	if lead == nil || !lead.Serves() {
		return ""
	}
	t, ok := lead.Node.Image().TopicByName(cluster.TopicName)
	if !ok {
		return ""
	}
	part, err := lead.Node.Partitions().Get(t.ID, number)
	if err != nil {
		return ""
	}
	a, err := part.ListOffset(api.OffsetQuery{Timestamp: api.TimestampLatest, CurrentLeaderEpoch: types.NoLeaderEpoch, Replica: types.NoBroker})
	if err != nil {
		return ""
	}
	at := max(a.Offset-back, 0)
	own := w.check.beginCommit(w.siteOf(c), name, number, at)
	m.Task(func() {
		g := m.Node.Groups()
		ctx := m.Node.Context()
		id, err := g.FindCoordinator(ctx, name)
		if err != nil {
			return
		}
		if to := c.Machine(id); to != nil && to.Serves() {
			to.Task(func() {
				late := to.Node.Broker().Now() >= own.promotion.At+failover.LateSyncMs
				r := to.Node.Groups().Commit(to.Node.Context(), group.Commit{Group: name, Generation: -1, Offsets: []group.CommitOffset{{
					Topic: cluster.TopicName, TopicID: t.ID, Partition: number, Offset: at, LeaderEpoch: types.NoLeaderEpoch, Retention: -1,
				}}})
				own.acknowledged = late && r.Code == 0 && len(r.Partitions) == 1 && r.Partitions[0] == 0
			})
		}
	})
	return fmt.Sprintf("%sgroup %s commits %d of partition %d", c.Prefix, name, at, number)
}
