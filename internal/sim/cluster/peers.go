package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/follow"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	src "tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/sim/kernel"
)

// peerLinks are a process's connections to the other brokers.
type peerLinks struct{ m *Machine }

var _ follow.Client = (*peerLinks)(nil)

var ErrLost = errors.New("no answer in time")

// SetBroker implements follow.Client: nobody moves here.
func (l *peerLinks) SetBroker(src.Broker) {}

// Close implements follow.Client.
func (l *peerLinks) Close() {}

// NewSession implements follow.Client.
func (l *peerLinks) NewSession(leader types.BrokerID, o src.SessionOptions) follow.Session {
	if l.m.Cluster.Options.Wire && !l.m.Cluster.mutation.lateAnswers {
		return src.NewSessionOver(l.frames(leader), leader, o)
	}
	return &fetchLink{m: l.m, p: l.m.Process, leader: leader, replica: o.Replica, wanted: map[types.TopicPartition]src.FetchPartition{}}
}

const peerTimeout = 1500 * time.Millisecond

// ask sends a request to another broker and waits for its answer. serve runs
// there once the broker answers requests, and may keep reply.
func (m *Machine) ask(ctx context.Context, p *kernel.Process, to types.BrokerID, what string, serve func(leader *Machine, reply func(arrived func()))) error {
	return m.askWithin(ctx, p, to, what, peerTimeout, serve)
}

// askWithin is ask for who waits for another time.
func (m *Machine) askWithin(ctx context.Context, p *kernel.Process, to types.BrokerID, what string, patience time.Duration, serve func(leader *Machine, reply func(arrived func()))) error {
	return exchange(ctx, m.Cluster.net, p, m.Name, m.Cluster.Machine(to).Name, what, patience, ErrLost, func(reply func(func())) {
		leader := m.Cluster.Machine(to)
		if !leader.Serves() {
			return
		}
		if leader.reachedBy == nil {
			leader.reachedBy = map[types.BrokerID]time.Duration{}
		}
		leader.reachedBy[m.ID] = m.Kernel.Now
		leader.Process.Do(func() { serve(leader, reply) })
	})
}

// ListOffsets implements follow.Client.
func (l *peerLinks) ListOffsets(ctx context.Context, leader types.BrokerID, queries []src.OffsetQuery) (map[types.TopicPartition]src.OffsetAnswer, error) {
	m := l.m
	out := map[types.TopicPartition]src.OffsetAnswer{}
	err := m.ask(ctx, m.Process, leader, "list offsets", func(at *Machine, reply func(func())) {
		answers := map[types.TopicPartition]src.OffsetAnswer{}
		for _, q := range queries {
			answers[q.TopicPartition] = at.listOffset(q)
		}
		reply(func() { out = answers })
	})
	return out, err
}

func (m *Machine) listOffset(q src.OffsetQuery) src.OffsetAnswer {
	t, ok := m.Node.Image().TopicByName(q.Topic)
	if !ok {
		return src.OffsetAnswer{Code: CodeOf(wire.ErrUnknownTopicOrPartition)}
	}
	part, err := m.Node.Partitions().Get(t.ID, q.Partition)
	if err != nil {
		return src.OffsetAnswer{Code: CodeOf(err)}
	}
	a, err := part.ListOffset(api.OffsetQuery{Timestamp: api.TimestampEarliest, CurrentLeaderEpoch: q.CurrentEpoch, Replica: types.NoBroker})
	if err != nil {
		return src.OffsetAnswer{Code: CodeOf(err)}
	}
	return src.OffsetAnswer{Offset: a.Offset}
}

// CodeOf is what an error is on the wire.
func CodeOf(err error) src.Code { return src.Code(api.CodeOf(err)) }

// fetchLink is a fetch session with one broker.
type fetchLink struct {
	m       *Machine
	p       *kernel.Process
	leader  types.BrokerID
	replica *src.Replica
	wanted  map[types.TopicPartition]src.FetchPartition
	last    *src.FetchAnswer // the last one that told of a divergence
}

// Set implements follow.Session.
func (f *fetchLink) Set(p src.FetchPartition) { f.wanted[p.TopicPartition] = p }

// Remove implements follow.Session.
func (f *fetchLink) Remove(tp types.TopicPartition) { delete(f.wanted, tp) }

// Fetch implements follow.Session.
func (f *fetchLink) Fetch(ctx context.Context, _ src.FetchLimits) (*src.FetchAnswer, error) {
	asked := slices.SortedFunc(maps.Values(f.wanted), func(a, b src.FetchPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	if f.m.Cluster.mutation.lateAnswers && f.last != nil && f.m.Kernel.Dice("late answers").Chance(0.05) {
		return f.last, nil
	}
	epoch := f.replica.Epoch()
	var answer *src.FetchAnswer
	err := f.m.ask(ctx, f.p, f.leader, "fetch", func(at *Machine, reply func(func())) {
		s := &serving{m: at, p: at.Process, from: f.m.ID, epoch: epoch, asked: asked}
		s.done = func(a *src.FetchAnswer) { reply(func() { answer = a }) }
		s.serve()
	})
	if err == nil && slices.ContainsFunc(answer.Partitions, func(p src.FetchedPartition) bool { return p.Diverging != nil }) {
		f.last = answer
	}
	return answer, err
}

// serving is a follower's fetch on its way through the leader.
type serving struct {
	m       *Machine
	p       *kernel.Process
	from    types.BrokerID
	epoch   types.BrokerEpoch
	asked   []src.FetchPartition
	done    func(*src.FetchAnswer)
	over    bool
	cancels []func()
}

// fetchWait is how long a leader holds a fetch that has nothing to answer.
const fetchWait = 500 * time.Millisecond

// serve answers at once if there is anything to say, else at the next progress or after a while.
func (s *serving) serve() {
	if a, empty := s.read(); !empty {
		s.finish(a)
		return
	}
	again := func() {
		if s.over {
			return
		}
		// A subscriber is told on the owner's turn and works on its own.
		s.m.Kernel.After(0, "fetch goes on", func() {
			if !s.over {
				s.p.Do(func() {
					if a, empty := s.read(); !empty {
						s.finish(a)
					}
				})
			}
		})
	}
	for _, p := range s.asked {
		if part, err := s.m.Node.Partitions().Get(p.TopicID, p.Partition); err == nil {
			s.cancels = append(s.cancels, part.OnProgress(again))
		}
	}
	s.p.Later(fetchWait, "fetch waited", func() {
		if !s.over {
			a, _ := s.read()
			s.finish(a)
		}
	})
}

func (s *serving) finish(a *src.FetchAnswer) {
	if s.over {
		return
	}
	s.over = true
	for _, cancel := range s.cancels {
		cancel()
	}
	s.done(a)
}

// read asks every partition; empty means that nothing is worth an answer.
func (s *serving) read() (a *src.FetchAnswer, empty bool) {
	a, empty = &src.FetchAnswer{}, true
	for _, p := range s.asked {
		one := src.FetchedPartition{TopicPartition: p.TopicPartition, Asked: p, HighWatermark: -1, LastStable: -1, LogStart: -1}
		var out api.ReadResult
		part, err := s.m.Node.Partitions().Get(p.TopicID, p.Partition)
		if err == nil {
			err = part.Read(p.Offset, api.ReadRequest{
				CurrentLeaderEpoch: p.CurrentEpoch, LastFetchedEpoch: p.SentLastEpoch(),
				MaxBytes: s.m.Cluster.Options.FetchBytes, MinOne: true,
				Replica: s.from, ReplicaEpoch: s.epoch, ReplicaStart: p.LogStart, ReplicaTail: p.Tail, Check: p.Check, Compaction: p.Compaction,
			}, &out)
		}
		if err != nil {
			one.Code = CodeOf(err)
		} else {
			one.HighWatermark, one.LastStable, one.LogStart = out.HighWatermark, out.LastStable, out.LogStart
			if out.HasDiverging {
				one.Diverging = &src.EpochEnd{Epoch: out.Diverging.Epoch, End: out.Diverging.End}
				s.m.Kernel.Probe("follower: divergence")
			}
			if one.Records, err = BytesOf(&out); err != nil {
				one.Code, one.Records = CodeOf(wire.ErrKafkaStorageError), nil
			}
		}
		empty = empty && one.Code == src.CodeNone && one.Diverging == nil && len(one.Records) == 0 && !s.isNews(p, out.HighWatermark)
		a.Partitions = append(a.Partitions, one)
	}
	return a, empty
}

// isNews reports whether a follower lacks the high watermark: sessions answer then (KIP-227).
func (s *serving) isNews(p src.FetchPartition, hw types.Offset) bool {
	h := s.m.Held(meta.PartitionID{Topic: p.TopicID, Number: p.Partition})
	if h == nil {
		return false
	}
	if h.toldHW == nil {
		h.toldHW = map[types.BrokerID]types.Offset{}
	}
	news := h.toldHW[s.from] != hw
	h.toldHW[s.from] = hw
	return news
}

// BytesOf reads the records of an answer, as a connection does after the read.
func BytesOf(out *api.ReadResult) ([]byte, error) {
	var b []byte
	var fault error
	for _, p := range out.Records {
		if p.File == nil {
			b = append(b, p.Mem...)
			continue
		}
		at := len(b)
		b = append(b, make([]byte, p.Len)...)
		if _, err := p.File.ReadAt(b[at:], p.Off); err != nil {
			fault = err
		}
	}
	if out.Release != nil {
		out.Release()
	}
	return b, fault
}
