package takeover

import (
	"maps"
	"slices"

	"tidemark/internal/core/mutation"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kafkamodel"
)

// The origins of a batch, which are its only byte.
const (
	shared  = 'a'
	tail    = 't' // only Kafka has it, and it is in the vault
	unsaved = 'u'
	standby = 's'
)

// scenario is the start of a search. Kafka and the standby share one record of epoch 0. Kafka is in epoch 1, and the
// standby has two more records.
type scenario struct {
	replicas, tail int
	standbyEpoch   types.LeaderEpoch
	// cut is 1, or 0 for a topic that is copied from its start.
	cut types.Offset
	// isSlow separates a request from its response, and a change of the metadata from its arrival at a replica.
	isSlow bool
	faults int
	rules  mutation.Takeover
}

// broker is one of Kafka's own.
type broker struct {
	log *kafkamodel.Replica
	// leader and epoch are from its metadata.
	leader types.BrokerID
	epoch  types.LeaderEpoch
	// connection counts its connections to the guest.
	connection uint64
	restarts   types.BrokerEpoch
	response   response
	// late is a fetch on a connection that it has closed. Its Connection is 0 if there is none.
	late Fetch
}

// response is on its way to a replica, unless the verdict is Hold.
type response struct {
	verdict   Verdict
	diverging replica.EpochEnd
	offset    types.Offset // of the one record
}

// world is a state of the search. A copy shares what the fields point to, so an action replaces that instead of changing it.
type world struct {
	*scenario
	records []*kafkamodel.Batch // the standby's log
	kafka   kafkamodel.Registration
	brokers [3]broker

	guest Partition
	// hasStepped is set from a step until the guest reads the metadata again.
	hasStepped bool
	// frozen is the metadata of a broker that lags, until the guest has read it.
	frozen *State
	// reported is on its way to the standby.
	reported Proof

	order                     Order
	isUnregistered, isAborted bool

	faultsLeft            int
	hasCut, hasInterfered bool
	violation             string
	// isCutAfterRestart excuses a log that is too short after the commit. That is a known defect, at which the return halts.
	isCutAfterRestart bool
}

func batchAt(offset types.Offset, epoch types.LeaderEpoch, origin byte) *kafkamodel.Batch {
	return &kafkamodel.Batch{Base: offset, Next: offset + 1, Epoch: epoch, Raw: []byte{origin}}
}

func write(log *kafkamodel.Replica, epoch types.LeaderEpoch, origin byte) {
	b := batchAt(log.End, epoch, origin)
	b.Parent = log.Tail
	log.Append(b)
}

func newWorld(s *scenario) world {
	ours := &kafkamodel.Replica{}
	write(ours, 0, shared)
	theirs := ours.Clone()
	for range s.tail {
		write(theirs, 1, tail)
	}
	write(ours, s.standbyEpoch, standby)
	write(ours, s.standbyEpoch, standby)
	ids := []types.BrokerID{1, 2, 3}[:s.replicas]
	w := world{
		scenario: s, records: ours.Batches, faultsLeft: s.faults, order: Order{Cut: s.cut, End: theirs.End, Epoch: s.standbyEpoch + 2},
		kafka: kafkamodel.Registration{Leader: 1, Epoch: 1, Replicas: ids, ISR: ids, Fenced: []types.BrokerID{Spare}},
	}
	for i := range ids {
		w.brokers[i] = broker{log: theirs, connection: 1}
		w.learn(i) // without a tail, the leader's epoch is empty
	}
	w.startGuest()
	return w
}

func idOf(i int) types.BrokerID { return types.BrokerID(i + 1) }

func (w *world) isFenced(id types.BrokerID) bool { return slices.Contains(w.kafka.Fenced, id) }

func (w *world) metadata() State {
	return State{Leader: w.kafka.Leader, Epoch: w.kafka.Epoch, Replicas: w.kafka.Replicas, ISR: w.kafka.ISR}
}

func (w *world) isKafkaLeading() bool {
	return w.kafka.Leader != Guest && w.kafka.Leader != types.NoBroker
}

// isOver reports whether Kafka has its partition back.
func (w *world) isOver() bool {
	return (w.isAborted || w.order.Goal == HandBack) && w.isKafkaLeading() && len(w.kafka.Replicas) == w.replicas
}

func (w *world) startGuest() {
	w.guest, w.hasStepped = Partition{Order: w.order, Rules: w.rules}, true
}

// ownGuest returns the guest for a change.
func (w *world) ownGuest() *Partition {
	w.guest.replicas = maps.Clone(w.guest.replicas)
	for id, f := range w.guest.replicas {
		w.guest.replicas[id] = new(*f)
	}
	w.guest.brokers = maps.Clone(w.guest.brokers)
	return &w.guest
}

// ownLog returns a broker's log for a change.
func (w *world) ownLog(i int) *kafkamodel.Replica {
	w.brokers[i].log = w.brokers[i].log.Clone()
	return w.brokers[i].log
}

func holds(batches []*kafkamodel.Batch, origin byte) bool {
	return slices.ContainsFunc(batches, func(b *kafkamodel.Batch) bool { return b.Raw[0] == origin })
}

// check returns the invariant that the state violates, or nothing.
func (w *world) check() string {
	var hasTail, hasStandby, differs bool
	for _, b := range w.brokers[:w.replicas] {
		hasTail = hasTail || holds(b.log.Batches, tail) || holds(b.log.Batches, unsaved)
		hasStandby = hasStandby || holds(b.log.Batches, standby)
		want := w.records
		if w.isCutAfterRestart && len(b.log.Batches) < len(want) {
			want = want[:len(b.log.Batches)]
		}
		differs = differs || !slices.Equal(b.log.Batches, want)
	}
	switch {
	case w.violation != "":
		return w.violation
	case hasTail && hasStandby:
		return coexistence
	case w.hasCut && w.isKafkaLeading() && w.order.Goal != HandBack && !w.isAborted:
		return kafkaLeads
	case w.order.Goal == HandBack && differs:
		return replicaDiffers
	}
	return ""
}

// key appends what distinguishes the state from others. Every number in it fits a byte, or is a temporary broker's id.
func (w *world) key(k []byte) []byte {
	list := func(lists ...[]types.BrokerID) {
		for _, ids := range lists {
			k = append(k, byte(len(ids)))
			for _, id := range ids {
				k = append(k, byte(id)-1) // the guest's lowest byte is that of types.NoBroker, which is in no list
			}
		}
	}
	state := func(s State) {
		k = append(k, byte(s.Leader), byte(s.Leader>>24), byte(s.Epoch))
		list(s.Replicas, s.ISR)
	}
	flags := func(all ...bool) {
		k = append(k, 0)
		for i, isSet := range all {
			if isSet {
				k[len(k)-1] |= 1 << i
			}
		}
	}
	state(w.metadata())
	state(w.guest.State)
	list(w.kafka.Adding, w.kafka.Removing, w.kafka.Fenced)
	flags(w.hasStepped, w.frozen != nil, w.isUnregistered, w.isAborted, w.hasCut, w.hasInterfered, w.guest.isAlone)
	if w.frozen != nil {
		state(*w.frozen)
	}
	k = append(k, byte(w.faultsLeft), byte(w.order.Goal), byte(w.guest.Order.Goal), byte(w.order.Proof.Epoch), byte(w.reported.Epoch))
	if w.isCutAfterRestart {
		k = append(k, 'R')
	}
	for i, b := range w.brokers[:w.replicas] {
		r, f := b.response, w.guest.replicas[idOf(i)]
		k = append(k, byte(b.epoch), byte(b.connection), byte(w.guest.brokers[idOf(i)].connection), byte(b.log.End),
			byte(len(b.log.Epochs())),
			byte(r.verdict), byte(r.offset), byte(r.diverging.Epoch), byte(r.diverging.End),
			byte(b.late.Connection), byte(b.late.Offset), byte(b.late.LastEpoch), byte(b.late.LeaderEpoch))
		k = append(k, byte(b.restarts), byte(w.guest.brokers[idOf(i)].epoch), byte(w.order.Proof.brokerEpoch(idOf(i))),
			byte(w.reported.brokerEpoch(idOf(i))))
		if w.guest.brokers[idOf(i)].mayHaveTail {
			k = append(k, 'T')
		}
		for _, record := range b.log.Batches {
			k = append(k, record.Raw[0])
		}
		for _, e := range b.log.Epochs() {
			k = append(k, byte(e.Epoch), byte(e.Start))
		}
		flags(b.leader == Guest, b.leader == idOf(i), f != nil, f != nil && f.isTruncated)
		if f != nil {
			k = append(k, byte(f.offset), byte(f.connection))
		}
	}
	return k
}
