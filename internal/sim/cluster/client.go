package cluster

import (
	"errors"
	"fmt"
	"time"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	src "tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/batch"
)

// lane is one producer's writing to one partition.
type lane struct {
	workload.Producer
	c     *Cluster
	acks  int16
	topic types.TopicID // that the producer id is for
}

func newLane(c *Cluster, number, partition int, acks int16) *lane {
	l := &lane{Producer: workload.NewProducer(c.Kernel, number, partition), c: c, acks: acks}
	l.Producer.Renew, l.Producer.Send = l.renew, l.send
	return l
}

func (l *lane) renew(always bool) {
	if always || l.topic != l.c.wantTopic || l.ProducerID == 0 {
		l.c.pids++
		l.ProducerID, l.Seq, l.topic = l.c.pids, 0, l.c.wantTopic
	}
}

// leader finds who may lead, as metadata requests tell; what is told of a topic
// of the same name and another id counts for nothing (KIP-516).
func (c *Cluster) leader(topic types.TopicID, partition int, d kernel.Dice, before types.BrokerID) (types.BrokerID, types.LeaderEpoch) {
	if image := c.Image(d); image != nil {
		if t, ok := image.TopicByName(TopicName); ok && t.ID == topic {
			if r, _ := image.Partition(t.ID, int32(partition)); r != nil && r.Leader != types.NoBroker {
				return r.Leader, r.LeaderEpoch
			}
		}
	}
	if before != 0 {
		return before, types.NoLeaderEpoch
	}
	return types.BrokerID(d.IntN(len(c.Machines)) + 1), types.NoLeaderEpoch
}

// send makes one attempt.
func (l *lane) send() {
	d := l.Kernel.Dice("clients " + l.Who())
	if l.Believes == 0 || d.Chance(0.1) {
		l.Believes, _ = l.c.leader(l.c.wantTopic, int(l.Partition), d, l.Believes)
	}
	m, topic := l.c.Machine(l.Believes), l.c.wantTopic
	l.Attempt(l.c.net, m, func(raw []byte) (types.Offset, error) { return m.Produce(topic, l.Partition, raw, l.acks) }, l.answered)
}

// ErrHungUp is what becomes of the answer of a broker that has stopped meanwhile.
var ErrHungUp = errors.New("the broker hung up")

// Produce is a Produce request at a broker; it runs as a task there.
func (m *Machine) Produce(topic types.TopicID, number int32, raw []byte, acks int16) (types.Offset, error) {
	return m.ProduceOn(nil, topic, number, raw, acks)
}

// ProduceOn is Produce for a request that came on a given connection.
func (m *Machine) ProduceOn(connection fmt.Stringer, topic types.TopicID, number int32, raw []byte, acks int16) (types.Offset, error) {
	part, err := m.Node.Partitions().Get(topic, number)
	if err != nil {
		return 0, err
	}
	sent := append([]byte(nil), raw...)
	res, err := part.Append(m.Node.Context(), raw, api.AppendRequest{Acks: acks, Timeout: time.Second, LeaderEpoch: types.NoLeaderEpoch, RequestVersion: 11, Connection: connection})
	if err == nil && m.Node.HasHungUp() {
		err = ErrHungUp
	}
	if err != nil {
		return 0, err
	}
	if acks == -1 {
		m.Cluster.Observer().Acked(m, meta.PartitionID{Topic: topic, Number: number}, res.BaseOffset, sent)
	}
	return res.BaseOffset, nil
}

func (l *lane) answered(err error) {
	l.Sent++
	if err == nil {
		l.Acknowledged()
		l.Next()
		return
	}
	d := l.Kernel.Dice("clients " + l.Who())
	switch code := api.CodeOf(err); code {
	case wire.ErrOutOfOrderSequenceNumber, wire.ErrUnknownProducerID, wire.ErrInvalidProducerEpoch, wire.ErrUnknownTopicID, wire.ErrUnknownTopicOrPartition:
		l.Anew()
	case wire.ErrNotLeaderOrFollower:
		l.Believes = 0
	case wire.ErrRequestTimedOut:
		l.Kernel.Probe("producer: timed out")
		l.Believes = 0
	default:
		l.Kernel.Probe("producer: " + code.Error())
	}
	l.Kernel.After(d.Between(20*time.Millisecond, 300*time.Millisecond), "produce again", l.send)
}

// reader is a consumer of one partition.
type reader struct {
	c         *Cluster
	k         *kernel.Kernel
	number    int
	partition int
	topic     types.TopicID
	at        types.Offset
	last      types.LeaderEpoch // of the last record read
	epoch     types.LeaderEpoch // the newest that metadata told
	leader    types.BrokerID    // in that epoch
	busy      bool
	sent      int
	read      int
	since     time.Duration // of its last answer
	sessions  map[types.BrokerID]*src.Session
	end       types.Offset // high watermark of the last answer
}

func newReader(c *Cluster, number, partition int) *reader {
	return &reader{c: c, k: c.Kernel, number: number, partition: partition, last: types.NoLeaderEpoch, since: -1}
}

func (r *reader) who() string { return fmt.Sprintf("consumer %d-%d", r.number, r.partition) }

// behind says what the consumer lacks after the faults.
func (r *reader) behind() string {
	if r.topic != r.c.Topic || r.since < r.c.healedAt || r.at < r.end {
		return fmt.Sprintf("%s is at %d, the end is %d", r.who(), r.at, r.end)
	}
	return ""
}

// poll fetches once.
func (r *reader) poll() {
	if r.busy {
		return
	}
	if r.topic != r.c.wantTopic {
		r.topic, r.at, r.last, r.end = r.c.wantTopic, 0, types.NoLeaderEpoch, 0
		r.epoch, r.leader = types.NoLeaderEpoch, 0
	}
	r.busy = true
	r.sent++
	d := r.k.Dice("clients " + r.who())
	if id, e := r.c.leader(r.topic, r.partition, d, r.leader); e >= r.epoch || r.leader == 0 {
		r.leader, r.epoch = id, e
	}
	attempt, m := r.sent, r.c.Machine(r.leader)
	if r.c.clients != nil {
		r.pollWire(m)
		return
	}
	topic, at, last, epoch := r.topic, r.at, r.last, r.epoch
	r.c.net.Call(r.who(), m.Name, "consume", workload.ClientTimeout, func(reply func(func())) {
		if !m.Serves() {
			return
		}
		m.Process.Do(func() {
			out, raw, err := m.consume(topic, int32(r.partition), at, last, epoch)
			reply(func() {
				if r.closes(attempt) {
					r.answered(m, out, raw, err)
				}
			})
		})
	}, func() {
		if r.closes(attempt) {
			r.busy = false
		}
	})
}

// closes ends an attempt and reports whether it was the one under way. What comes
// for it later, or twice, counts for nothing: the position has moved, so that an old
// answer of OFFSET_OUT_OF_RANGE would be judged at an offset that nobody asked for.
func (r *reader) closes(attempt int) bool {
	if attempt != r.sent {
		return false
	}
	r.sent++
	return true
}

// consume is a Fetch request of a consumer at a broker.
func (m *Machine) consume(topic types.TopicID, number int32, at types.Offset, last, epoch types.LeaderEpoch) (api.ReadResult, []byte, error) {
	var out api.ReadResult
	part, err := m.Node.Partitions().Get(topic, number)
	if err != nil {
		return out, nil, err
	}
	err = part.Read(at, api.ReadRequest{CurrentLeaderEpoch: epoch, LastFetchedEpoch: last, MaxBytes: 4000, MinOne: true, Replica: types.NoBroker}, &out)
	if err != nil {
		return out, nil, err
	}
	raw, err := BytesOf(&out)
	if at >= out.HighWatermark { // committed records are always served
		m.Cluster.Check.leased(m, meta.PartitionID{Topic: topic, Number: number}, "answers a consumer")
	}
	return out, raw, err
}

// answered takes an answer: what a consumer has read stays read, unless an
// unclean election came between.
func (r *reader) answered(m *Machine, out api.ReadResult, raw []byte, err error) {
	r.busy = false
	l := r.c.Check.ledger(meta.PartitionID{Topic: r.topic, Number: int32(r.partition)})
	if r.topic != r.c.wantTopic || l.deleted {
		return
	}
	switch {
	case out.HasDiverging || isOutOfRange(err):
		if !r.k.Exempts(kernel.PositionInvalidated, l.unclean >= 0 || r.c.Options.Compacted || r.at < l.starts.legal) {
			r.c.Check.fail("ConsumerSeesStable", "%s at %d (last epoch %d) is told by %s that its log differs (%v, %v), and no unclean election came", r.who(), r.at, r.last, m.Name, out.Diverging, err)
		}
		r.k.Probe("consumer: truncated")
		r.at, r.last, r.end = r.c.earliest(m, l.id), types.NoLeaderEpoch, 0
		return
	case err != nil:
		return
	}
	r.since, r.end = r.k.Now, out.HighWatermark
	for it := batch.Iterate(raw); it.Next(); {
		h := &it.Header
		if h.NextOffset() <= r.at {
			continue
		}
		r.read++
		r.at, r.last = h.NextOffset(), h.PartitionLeaderEpoch
	}
	if r.at < r.end && len(raw) > 0 {
		r.poll()
	}
}
