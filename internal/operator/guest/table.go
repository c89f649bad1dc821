package guest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin/guestreplicas"
	"tidemark/internal/protocol/source"
)

const (
	// absentAfter is how long a replica may send no fetch before the others continue without it.
	absentAfter = 5 * time.Second
	// passingTime is how long an obstacle may be only the wait for the last step to show.
	passingTime = 3 * time.Second
)

// table has what the guest's tasks share.
type table struct {
	toReport, toRegister, toStep, toLocate, toRehearse signal

	mu sync.Mutex // guards the following, and the partitions
	// brokerEpoch is that of the guest's registration, or 0.
	brokerEpoch types.BrokerEpoch
	orders      takeover.Orders
	// planned has the topics of the last orders that wanted the guest.
	planned []takeover.TopicOrders
	// orderedAt is when the standby has last responded.
	orderedAt time.Time
	// areCurrent is set if the orders were requested after that registration. Earlier ones may be those of an aborted return.
	areCurrent bool
	// rehearsedFor is the return for which the guest has passed its own part of the rehearsal.
	rehearsedFor string
	// partitions has those with an order, and any others to which the guest is assigned.
	partitions map[types.TopicPartition]*partition
	names      map[types.TopicID]string
	// followerEpochs has the broker epoch of each broker's last fetch.
	followerEpochs map[types.BrokerID]types.BrokerEpoch
	// segmentBytes has Kafka's setting by topic. A replica rejects a response with more.
	segmentBytes map[string]int
	// checkpointTime is the longest that a broker takes to store its log starts.
	checkpointTime time.Duration
	// news is closed and replaced when a waiting fetch may have something to get.
	news chan struct{}
}

// partition is one of Kafka's.
type partition struct {
	takeover.Partition
	name    types.TopicPartition
	kafkaID types.TopicID
	// topic is nil while the partition has no order.
	topic *takeover.TopicOrders
	// obstacle is what the last step has met.
	obstacle takeover.Obstacle
	last     lastStep
	// blockedAt is when the last report found no obstacle.
	blockedAt time.Time
	// startLoweredAt is when a truncation may last have lowered a replica's log start, or zero.
	startLoweredAt time.Time
	epochs         takeover.EpochSearch
	feed           feed
}

func newTable() *table {
	return &table{
		toReport: newSignal(), toRegister: newSignal(), toStep: newSignal(), toLocate: newSignal(), toRehearse: newSignal(),
		orders: takeover.Orders{Leave: true}, partitions: map[types.TopicPartition]*partition{}, names: map[types.TopicID]string{},
		followerEpochs: map[types.BrokerID]types.BrokerEpoch{}, segmentBytes: map[string]int{}, news: make(chan struct{}),
	}
}

// announce is called with mu held.
func (t *table) announce() {
	close(t.news)
	t.news = make(chan struct{})
}

func (t *table) isWanted() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.orders.Leave
}

// identity returns the broker epoch with which the guest may act, or 0.
func (t *table) identity() types.BrokerEpoch {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.areCurrent || t.orders.Leave {
		return 0
	}
	return t.brokerEpoch
}

// setBrokerEpoch forgets all that an earlier registration knew. With 0, the guest registers only after new orders.
func (t *table) setBrokerEpoch(epoch types.BrokerEpoch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if epoch != t.brokerEpoch || epoch == 0 {
		t.brokerEpoch, t.areCurrent, t.orders.Version = epoch, false, ""
		t.orders.Leave = t.orders.Leave || epoch == 0 // the return may have ended meanwhile
		clear(t.partitions)
		t.toReport.raise()
	}
}

// takeOrders takes the response to a report.
func (t *table) takeOrders(sent takeover.Report, orders takeover.Orders) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.orderedAt = time.Now()
	if sent.BrokerEpoch != t.brokerEpoch || sent.Version != "" && orders.Version == sent.Version {
		return
	}
	if orders.Return != t.orders.Return {
		clear(t.partitions)
	}
	if orders.Leave != t.orders.Leave {
		t.toRegister.raise()
	}
	t.orders, t.areCurrent = orders, t.brokerEpoch > 0
	if !orders.Leave {
		t.planned = orders.Topics
	}
	for _, p := range t.partitions {
		p.topic = nil
	}
	for i := range orders.Topics {
		if t.areCurrent && !orders.Leave {
			t.takeTopic(&orders.Topics[i])
		}
	}
	t.announce()
	t.toStep.raise()
	t.toLocate.raise()
	t.toRehearse.raise()
}

// expireOrders makes the guest leave Kafka if the standby has not responded for too long. New orders bring it back.
func (t *table) expireOrders(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.orderedAt) > ordersLife {
		t.orders.Leave, t.orders.Version = true, ""
	}
}

// mustRehearse is called with mu held.
func (t *table) mustRehearse() bool { return t.orders.Rehearse && t.rehearsedFor != t.orders.Return }

func (t *table) takeTopic(topic *takeover.TopicOrders) {
	for n, order := range topic.Partitions {
		tp := types.TopicPartition{Topic: topic.Name, Partition: int32(n)}
		p := t.partitions[tp]
		if p == nil || p.kafkaID != topic.KafkaID || p.Order.Cut != order.Cut || p.Order.End != order.End {
			p = t.add(tp, topic.KafkaID)
			if order.LowersStart {
				p.startLoweredAt = time.Now()
			}
		}
		if order.Promoted != p.Order.Promoted { // the window may have records that the promotion has removed
			p.feed.forget()
		}
		p.topic, p.Order, p.feed.follows = topic, order, order.Follows
	}
}

func (t *table) add(tp types.TopicPartition, kafkaID types.TopicID) *partition {
	p := &partition{name: tp, kafkaID: kafkaID, feed: newFeed()}
	p.State = takeover.State{Leader: types.NoBroker, Epoch: types.NoLeaderEpoch}
	t.partitions[tp], t.names[kafkaID] = p, tp.Topic
	return p
}

// observe takes Kafka's metadata, and forgets the replicas that have stopped fetching. It is called with mu held.
func (t *table) observe(all source.Assignments, now time.Time) {
	for tp, at := range all.Partitions {
		p := t.partitions[tp]
		isNew := p == nil || p.topic == nil && p.kafkaID != at.TopicID
		if isNew && slices.ContainsFunc(at.Replicas, takeover.IsTemporary) {
			t.add(tp, at.TopicID)
		}
	}
	for tp, p := range t.partitions {
		at, exists := all.Partitions[tp]
		if exists && at.TopicID == p.kafkaID {
			p.Observe(guestreplicas.StateOf(at))
		}
		if p.topic == nil && (!exists || !slices.ContainsFunc(at.Replicas, takeover.IsTemporary)) {
			delete(t.partitions, tp)
		}
		for id, seen := range p.feed.positions {
			if now.Sub(seen.at) > absentAfter {
				p.Forget(id)
				delete(p.feed.positions, id)
			}
		}
	}
	t.announce()
}

// lacksSettings reports whether a topic's records cannot be served yet. It is called with mu held.
func (t *table) lacksSettings(topic *takeover.TopicOrders) bool {
	return !topic.IsRehearsal() && t.segmentBytes[topic.Name] == 0
}

// isPlanned reports whether a topic is in the return's plan. It is called with mu held.
func (t *table) isPlanned(topic string) bool {
	_, found := slices.BinarySearchFunc(t.planned, topic, func(o takeover.TopicOrders, name string) int {
		return strings.Compare(o.Name, name)
	})
	return found
}

// report also counts the partitions.
func (t *table) report() (takeover.Report, int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	report := takeover.Report{Version: t.orders.Version, Return: t.orders.Return, BrokerEpoch: t.brokerEpoch}
	if t.mustRehearse() {
		report.Waiting = "it is rehearsing, before any topic goes offline"
	}
	if !t.areCurrent || t.orders.Leave {
		return report, 0
	}
	for _, topic := range t.orders.Topics {
		r := takeover.TopicReport{
			Name: topic.Name, KafkaID: topic.KafkaID, Proofs: map[int32]takeover.Proof{}, Obstacles: map[int32]takeover.Obstacle{},
		}
		for n := range int32(len(topic.Partitions)) {
			t.partitions[types.TopicPartition{Topic: topic.Name, Partition: n}].addTo(&r, t.checkpointTime)
		}
		if len(r.Copied) > 0 {
			report.Topics = append(report.Topics, r)
		}
	}
	return report, len(t.partitions)
}

// addTo counts nothing as copied while a crash would bring a replica's old log start back. After the hand-back, nobody
// could repair that.
func (p *partition) addTo(r *takeover.TopicReport, checkpointTime time.Duration) {
	epoch, copied := types.NoLeaderEpoch, p.Copied()
	var checkpoint takeover.Obstacle
	if time.Since(p.startLoweredAt) < checkpointTime {
		copied = types.NoOffset
		checkpoint.Text = fmt.Sprintf("Kafka's brokers have yet to checkpoint its lower log start, which takes up to %s", checkpointTime)
	}
	if p.LeadsAlone() {
		epoch = p.State.Epoch
	}
	if !p.feed.isCheckedAt(copied) || p.feed.hasDeletedRecords() {
		copied = types.NoOffset
	}
	r.Copied, r.Epochs = append(r.Copied, copied), append(r.Epochs, epoch)
	proof, obstacle := p.Proof(), cmp.Or(p.feed.obstacle, p.obstacle, checkpoint)
	if obstacle.Text == "" || p.blockedAt.IsZero() {
		p.blockedAt = time.Now()
	}
	switch {
	case proof.Exists():
		r.Proofs[p.name.Partition] = proof
	case obstacle.Halt != "" || obstacle.LogStart > 0 || time.Since(p.blockedAt) > passingTime:
		r.Obstacles[p.name.Partition] = obstacle
	}
}
