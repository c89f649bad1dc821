package partition

import (
	"context"
	"maps"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
)

// guards are the looks into transactions that a leader has begun and not used yet
// (KIP-890). The shard owns them.
//
// The first batch of a transaction in a log is taken only with a guard that is in
// force: its coordinator was asked after the last marker of that producer came
// here. So a batch that was on its way for long opens no transaction that nobody
// ends: the marker that ended its own has taken its guard away.
type guards struct {
	byProducer map[types.ProducerID]guard
	last       api.TxnGuard
}

type guard struct {
	number api.TxnGuard
	epoch  int16
	at     types.Millis // by ticks
}

// guardsMany is from how many on those are dropped that were not used for
// guardLifeMs: their producers have gone, or were refused.
const (
	guardsMany               = 1024
	guardLifeMs types.Millis = 600_000
)

// begin gives the guard of a producer that has no transaction open here.
func (g *guards) begin(id types.ProducerID, epoch int16, now types.Millis) api.TxnGuard {
	if x, ok := g.byProducer[id]; ok && x.epoch == epoch {
		return x.number
	}
	if g.byProducer == nil {
		g.byProducer = map[types.ProducerID]guard{}
	}
	if len(g.byProducer) >= guardsMany {
		maps.DeleteFunc(g.byProducer, func(_ types.ProducerID, x guard) bool { return now-x.at >= guardLifeMs })
	}
	g.last++
	g.byProducer[id] = guard{number: g.last, epoch: epoch, at: now}
	return g.last
}

// admits reports whether a transaction's first batch comes with a guard that is in force.
func (g *guards) admits(id types.ProducerID, epoch int16, number api.TxnGuard) bool {
	x, ok := g.byProducer[id]
	return ok && number != 0 && x.number == number && x.epoch == epoch
}

// end takes a producer's guard away: it was used, or a marker has come.
func (g *guards) end(id types.ProducerID) { delete(g.byProducer, id) }

// clear takes all away: markers may have come while another node led.
func (g *guards) clear() { g.byProducer = nil }

// Guard implements api.Partition.
func (p *Partition) Guard(ctx context.Context, id types.ProducerID, epoch int16) (api.TxnGuard, bool, error) {
	s := p.serving.Load()
	if s.err != nil {
		return 0, false, s.err
	}
	if s.mirror == "" && s.isOpenToWrites(id, epoch) { // a promotion ends the writes of what is open in a mirror
		return 0, true, nil
	}
	switch { // no transaction takes the partition in for what is refused then
	case s.fenced:
		return 0, false, errFenced(p.tp)
	case s.mirror != "":
		return 0, false, api.ErrReadOnly(p.tp.Topic, s.mirror)
	}
	var number api.TxnGuard
	var open bool
	err := p.Do(ctx, func(*Owned) error {
		if open = p.serving.Load().isOpenToWrites(id, epoch); !open {
			number = p.guards.begin(id, epoch, p.env.ticks())
		}
		return nil
	})
	if err != nil {
		return 0, false, err
	}
	return number, open, nil
}

// isOpenToWrites reports whether a producer's transaction is open, and accepts batches without its coordinator.
// One that a promotion kept accepts none, because they could follow a lost batch (R37).
func (s *serving) isOpenToWrites(id types.ProducerID, epoch int16) bool {
	return s.log != nil && s.log.InTransaction(id, epoch) && !s.hasKept(id)
}

// hasKept reports whether a producer has a transaction that has been open since before the promotion.
func (s *serving) hasKept(id types.ProducerID) bool {
	if s.keptBelow == 0 || s.log == nil {
		return false
	}
	state, _, _ := s.log.Producer(id)
	return s.log.InTransaction(id, state.Epoch) && state.TxnFirstOffset < s.keptBelow
}

// Producers implements api.Partition. A follower responds once its log is known to match its leader's.
func (p *Partition) Producers(context.Context) ([]txn.Producer, error) {
	s := p.serving.Load()
	if s.readErr != nil {
		return nil, s.readErr
	}
	return s.log.Producers(), nil
}

// mayJoin judges a batch of a transaction before it is appended; it runs on the shard.
func (p *Partition) mayJoin(op *appendOp) error {
	if p.env.rules.NoTxnGuards {
		return nil
	}
	h, err := batch.ParseHeader(op.raw)
	switch {
	case err != nil, !h.IsTransactional():
		return nil // the log judges it
	case op.req.Origin == api.OriginCoordinator && h.IsControl():
		return nil // a marker; what else a coordinator writes for a transaction are a group's offsets
	case p.serving.Load().hasKept(h.ProducerID): // one marker would end both transactions; the error is retriable
		return wire.Errorf(wire.ErrNotEnoughReplicas, "The previous transaction of producer %d is still being ended in %s.", h.ProducerID, p.tp)
	}
	if p.log.InTransaction(h.ProducerID, h.ProducerEpoch) || p.guards.admits(h.ProducerID, h.ProducerEpoch, op.req.Guard) {
		return nil
	}
	return wire.Errorf(wire.ErrInvalidTxnState, "The transaction of producer %d ended before its batch reached %s.", h.ProducerID, p.tp)
}

// joined takes note of a batch that was appended: a transaction's, or a marker.
func (p *Partition) joined(op *appendOp) {
	if len(p.guards.byProducer) == 0 {
		return
	}
	if h, err := batch.ParseHeader(op.raw); err == nil && h.IsTransactional() {
		if op.req.BumpedMarker && p.guards.byProducer[h.ProducerID].epoch >= h.ProducerEpoch {
			return // the marker ends an earlier epoch's transaction, and the guard is the next one's
		}
		p.guards.end(h.ProducerID)
	}
}
