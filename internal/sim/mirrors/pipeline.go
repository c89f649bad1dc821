package mirrors

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/api"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/batch"
)

// pipeline is an idempotent producer with two batches in flight to one partition. It goes to a
// standby shortly before or after the promotion, and always resends from its oldest batch.
type pipeline struct {
	w          *world
	partition  int32
	producer   types.ProducerID
	next       int32    // sequence
	window     [][]byte // unacknowledged batches, oldest first
	at         *site
	leader     types.BrokerID
	connection connection
}

type connection int

// String implements fmt.Stringer.
func (c connection) String() string { return strconv.Itoa(int(c)) }

func (w *world) startPipeline(partition int32) {
	p := &pipeline{w: w, partition: partition, at: w.sites[0]}
	p.restart()
	p.later()
}

func (p *pipeline) who() string { return fmt.Sprintf("pipeline %d", p.partition) }

func (p *pipeline) restart() {
	p.w.pids++
	p.producer, p.next, p.window = p.w.pids, 0, nil
}

func (p *pipeline) later() {
	if !p.w.healed {
		p.w.k.After(p.w.k.Dice(p.who()).Between(50*time.Millisecond, 600*time.Millisecond), "pipeline sends", p.send)
	}
}

func (p *pipeline) fill() {
	for ; len(p.window) < 2; p.next++ {
		b := batch.NewBuilder(batch.BuilderOptions{LeaderEpoch: types.NoLeaderEpoch, Producer: &batch.Producer{ID: p.producer, BaseSequence: p.next}})
		b.Append(kernel.Epoch2026+types.Millis(p.w.k.Now/time.Millisecond), []byte("key"), fmt.Appendf(nil, "%s %d.%d", p.who(), p.producer, p.next))
		raw, err := b.Build()
		if err != nil {
			p.w.k.Fail("PANIC", "build: %v", err)
		}
		p.window = append(p.window, raw)
	}
}

// target is the cluster whose promotion is under way or came last.
func (p *pipeline) target() *site {
	for _, c := range p.w.sites {
		if p.w.check.asking[c.ID+mirrorOf(p.w.fars[1-c.Number])] > 0 {
			return c
		}
	}
	if c := p.w.adoption.primary; c != nil {
		return c
	}
	return p.w.sites[0]
}

func (p *pipeline) send() {
	d, at := p.w.k.Dice(p.who()), p.target()
	if leader := at.leaderAt(d, p.partition, 0); at != p.at || leader != p.leader {
		p.at, p.leader, p.connection = at, leader, p.connection+1
	}
	p.fill()
	m, window, on, between := at.Machine(p.leader), slices.Clone(p.window), p.connection, d.Between(0, 400*time.Millisecond)
	arrives, over := cluster.Arrival(p.w.k, workload.ClientTimeout, true), false
	done := func(errs []error) {
		if !over {
			over = true
			p.answered(errs)
		}
	}
	p.w.net.Call(p.who(), m.Name, "produce", 2*workload.ClientTimeout, func(reply func(func())) {
		if m.Serves() && arrives() {
			m.Task(func() {
				errs := p.serve(m, on, window, between)
				reply(func() { done(errs) })
			})
		}
	}, func() { done(nil) })
}

// serve appends the batches in order, as a broker does for one connection. It is GapIsLoss: a
// promoted log takes no batch unless it has the one that is in flight before it.
func (p *pipeline) serve(m *cluster.Machine, on connection, window [][]byte, between time.Duration) []error {
	t, ok := m.Node.Image().TopicByName(cluster.TopicName)
	if !ok {
		return nil
	}
	id, errs := meta.PartitionID{Topic: t.ID, Number: p.partition}, make([]error, len(window))
	for i, raw := range window {
		p.w.check.attempted(m, id, raw)
		_, errs[i] = m.ProduceOn(on, t.ID, p.partition, slices.Clone(raw), -1)
		if i == 0 && clock.Sleep(m.Node.Context(), between) != nil {
			return nil
		}
	}
	s, held := p.w.siteOf(m.Cluster).judge, m.Held(id)
	if rec := s.records[id]; errs[0] != nil && errs[1] == nil && held != nil && rec != nil && len(rec.Promotions) > 0 {
		if !slices.ContainsFunc(s.logOf(held).seq, func(g *grain) bool { return workload.SameBatch(window[0], g.raw) }) {
			p.w.check.fail("GapIsLoss", "%s accepts the second batch of %s after it rejected the first: %v", m.Name, p.who(), errs[0])
		}
	}
	return errs
}

// answered takes the responses, nil if the connection broke.
func (p *pipeline) answered(errs []error) {
	defer p.later()
	if errs == nil {
		p.connection++
	}
	for _, err := range errs {
		switch api.CodeOf(err) {
		case wire.None:
			p.window = p.window[1:]
			continue
		case wire.ErrOutOfOrderSequenceNumber:
			p.restart()
		case wire.ErrRequestTimedOut:
			p.w.k.Probe("adoption: a batch is asked for again")
		}
		return
	}
}
