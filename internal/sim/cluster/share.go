package cluster

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/partition"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/mutation"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
)

const (
	shareDeliveryLimit = 4
	shareLock          = 2 * time.Second
)

// sharesAtWork has share consumers read beside transactional producers, whose client process they use.
func sharesAtWork(o *Options) {
	transactionsAtWork(o)
	o.ShareMembers, o.Txns, o.Partitions, o.TxnThinks, o.Length = 4, 1, 2, 500*time.Millisecond, min(o.Length, time.Minute)
	o.Rates = map[string]float64{"write": 120, "txn-die": 3, "crash-coordinator": 3, "crash-leader": 3, "crash-in-write": 1,
		"cut-link": 4, "cut-store": 1, "elect-preferred": 10, "reassign": 2, "restart-cleanly": 1, "expire-lease": 1, "clock-jump": 1}
}

func shareMutations() []*kernel.Mutation {
	of := func(name, rule string, r mutation.ShareGroups) *kernel.Mutation {
		return &kernel.Mutation{Name: "share-" + name, Rule: "KIP-932: " + rule, Profile: "cluster-share", Finds: []string{"ShareAckKept"},
			Change: &Mutation{Rules: partition.Rules{Groups: coordinator.Rules{Shares: r}}, slowPeers: int16(wire.KeyShareState), adjust: func(o *Options) {
				sharesAtWork(o)
				o.Rates = map[string]float64{"write": 300, "crash-leader": 10, "elect-preferred": 40}
			}}}
	}
	return []*kernel.Mutation{
		of("acks-unsaved", "an acknowledgement is answered before it is durable", mutation.ShareGroups{AcksUnsaved: true}),
		of("any-owner", "the coordinator stores the state of a former leader", mutation.ShareGroups{AnyOwner: true}),
	}
}

// startShares configures two share groups, one for each isolation level, and then starts their members.
func (c *Cluster) startShares() {
	if c.Options.ShareMembers == 0 || c.Check.shares != nil {
		return
	}
	c.Check.shares = []*shareLedger{newShareLedger(c, "read_uncommitted"), newShareLedger(c, "read_committed")}
	for _, l := range c.Check.shares {
		l.start()
	}
}

func (l *shareLedger) start() {
	c := l.c
	if !l.configured {
		c.Operate(c.Kernel.Dice(l.group), "configure "+l.group, l.configure)
	}
	if !l.configured || !l.isKnownToAll() || c.txns == nil || !c.txns.Begun {
		c.Kernel.After(500*time.Millisecond, "share group ordered", l.start)
		return
	}
	for i := range c.Options.ShareMembers / len(c.Check.shares) {
		m := &shareMember{ledger: l, w: c.txns, name: fmt.Sprintf("%s member %d", l.group, i), sessions: map[types.BrokerID]*shareSession{}}
		m.w.p.Go(&m.w.work, m.run)
	}
}

func (l *shareLedger) configure(m *Machine) error {
	var changes []api.ConfigChange
	for _, c := range [][2]string{
		{"share.auto.offset.reset", "earliest"}, {"share.isolation.level", l.group}, {"share.partition.max.record.locks", "100"},
		{"share.record.lock.duration.ms", fmt.Sprint(shareLock.Milliseconds())}, {"share.delivery.count.limit", fmt.Sprint(shareDeliveryLimit)},
		{"share.session.timeout.ms", "6000"}, {"share.heartbeat.interval.ms", "1000"},
	} {
		changes = append(changes, api.ConfigChange{Name: c[0], Value: &c[1]})
	}
	err := m.Node.Topics().AlterConfigs(m.Node.Context(), api.ConfigResource{Kind: api.ConfigGroup, Name: l.group}, changes, false, false)
	l.configured = l.configured || err == nil
	return err
}

// shareMember is a share consumer. It sends one request at a time, and now and then freezes or restarts.
type shareMember struct {
	ledger   *shareLedger
	w        *TxnWorld
	name     string
	life     int
	epoch    int32
	beatAt   time.Duration
	assigned []int32
	sessions map[types.BrokerID]*shareSession
}

// shareSession is a member's session at one broker, with the records that it has yet to acknowledge there.
type shareSession struct {
	epoch int32
	held  []shareDelivery
}

func (m *shareMember) id() string { return fmt.Sprintf("%s.%d", m.name, m.life) }

func (m *shareMember) run() {
	c, d := m.w.Cluster, m.w.k.Dice(m.name)
	for {
		pause := d.Between(20*time.Millisecond, 300*time.Millisecond)
		switch faults := !c.healed; {
		case faults && d.Chance(0.01):
			m.life, m.epoch, m.assigned = m.life+1, 0, nil
			clear(m.sessions)
		case faults && d.Chance(0.01):
			pause = d.Between(shareLock, 4*shareLock)
		case m.epoch == 0 || m.w.k.Now >= m.beatAt:
			m.heartbeat(d)
		case len(m.assigned) > 0:
			number := m.assigned[d.IntN(len(m.assigned))]
			leader, _ := c.leader(c.Topic, int(number), d, 0)
			m.fetch(d, leader, number)
		}
		_, _ = m.w.p.Wait(m.w.p.Context(), pause, nil) // nothing ends it
	}
}

func (m *shareMember) send(to types.BrokerID, req kmsg.Request, said func(*Machine, kmsg.Response)) (kmsg.Response, error) {
	return m.w.request(sending{from: m.name, to: m.w.Cluster.Machine(to), req: req, timeout: workload.ClientTimeout, onTime: true}, said)
}

func (m *shareMember) heartbeat(d kernel.Dice) {
	c := m.w.Cluster
	image := c.Image(d)
	if image == nil {
		return
	}
	home := c.offsetsPartition(m.ledger.group)
	record, _ := image.Partition(home.Topic, home.Number)
	if record == nil || record.Leader == types.NoBroker {
		return
	}
	m.beatAt = m.w.k.Now + time.Second
	req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: m.ledger.group, MemberID: m.id(), MemberEpoch: m.epoch}
	if m.epoch == 0 {
		req.SubscribedTopicNames = []string{TopicName}
	}
	raw, err := m.send(record.Leader, req, nil)
	if err != nil {
		return
	}
	switch resp := raw.(*kmsg.ShareGroupHeartbeatResponse); errcode.Code(resp.ErrorCode) {
	case errcode.None:
		m.epoch = resp.MemberEpoch
		if resp.Assignment != nil {
			m.assigned = nil
			for _, t := range resp.Assignment.TopicPartitions {
				m.assigned = t.Partitions
			}
		}
	case errcode.UnknownMemberID, errcode.FencedMemberEpoch:
		m.epoch, m.assigned = 0, nil
	case errcode.NotCoordinator, errcode.CoordinatorNotAvailable, errcode.CoordinatorLoadInProgress:
	default:
		c.Check.fail("Convergence", "%s gets %v for a heartbeat, which stops a client", m.name, errcode.Code(resp.ErrorCode))
	}
}

// fetch acknowledges what the member holds at a broker, and asks for more.
func (m *shareMember) fetch(d kernel.Dice, broker types.BrokerID, number int32) {
	s := m.sessions[broker]
	if s == nil {
		s = &shareSession{}
		m.sessions[broker] = s
	}
	acknowledged := s.held
	for i := range acknowledged {
		acknowledged[i].kind = kernel.Pick(d, delivery.Accept, delivery.Accept, delivery.Accept, delivery.Release, delivery.Reject)
	}
	req := m.fetchRequest(d, s, number)
	m.ledger.acknowledging(acknowledged)
	sentAt := m.w.k.Now
	raw, err := m.send(broker, req, func(from *Machine, r kmsg.Response) { m.ledger.delivered(from, deliveriesOf(r), sentAt) })
	if err != nil || raw.(*kmsg.ShareFetchResponse).ErrorCode != 0 {
		delete(m.sessions, broker) // clients drop their acknowledgements with the session
		return
	}
	s.epoch, s.held = s.epoch+1, deliveriesOf(raw)
	for _, t := range raw.(*kmsg.ShareFetchResponse).Topics {
		for _, p := range t.Partitions {
			if p.AcknowledgeErrorCode == 0 {
				m.ledger.acknowledged(acknowledged, p.Partition)
			}
		}
	}
}

func (m *shareMember) fetchRequest(d kernel.Dice, s *shareSession, number int32) *kmsg.ShareFetchRequest {
	topic := kmsg.ShareFetchRequestTopic{TopicID: m.w.Cluster.Topic}
	for n := range int32(m.w.Cluster.Options.Partitions) {
		part := kmsg.ShareFetchRequestTopicPartition{Partition: n}
		for _, h := range s.held {
			if h.partition == n {
				part.AcknowledgementBatches = append(part.AcknowledgementBatches,
					kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{FirstOffset: int64(h.offset), LastOffset: int64(h.offset), AcknowledgeTypes: []int8{h.kind}})
			}
		}
		if n == number || len(part.AcknowledgementBatches) > 0 {
			topic.Partitions = append(topic.Partitions, part)
		}
	}
	return &kmsg.ShareFetchRequest{
		Version: 2, GroupID: &m.ledger.group, MemberID: new(m.id()), ShareSessionEpoch: s.epoch, MaxWaitMillis: 200, MaxBytes: 3000,
		MaxRecords: int32(1 + d.IntN(30)), ShareAcquireMode: int8(d.IntN(2)), Topics: []kmsg.ShareFetchRequestTopic{topic},
	}
}
