package transactions

import (
	"context"
	"errors"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

// ErrNotPromoted means that a producer's source is still being mirrored.
var ErrNotPromoted = errors.New("the mirror is not promoted")

// Sources knows the producers of the clusters that this one mirrors.
type Sources interface {
	// PromotedAt returns the time of the latest promotion, or NoTimestamp.
	PromotedAt() types.Millis
	// Claim returns the zero claim if no mirror can have brought the producer, and an error if
	// that cannot be determined yet.
	Claim(ctx context.Context, p adoption.Producer) (transaction.Claim, error)
	// Rejected reports a producer whose transaction could not be ended as it asked.
	Rejected(p adoption.Producer, c transaction.Claim)
	// Ended reports the decision about a transaction that a promotion kept open.
	Ended(id string, m *transaction.Metadata)
}

// adopt handles a request if its producer id comes from a mirror's source, or is this cluster's own
// but was replaced there. ev.Timeout is an InitProducerId's.
func (c *Coordinator) adopt(ctx context.Context, ev transaction.Adopt, bumps bool) (r transaction.EndResponse, handled bool) {
	image, sources := c.o.Image(), c.o.Sources()
	if sources == nil || ev.ProducerID < 0 {
		return r, false
	}
	foreign, promotedAt := adoption.IsForeign(image, ev.ProducerID), sources.PromotedAt()
	if !foreign && promotedAt == types.NoTimestamp {
		return r, false
	}
	failed := func(code errcode.Code) (transaction.EndResponse, bool) {
		return transaction.EndResponse{Code: code, ProducerID: types.NoProducer, Epoch: transaction.NoEpoch}, true
	}
	l, own, told, activeAt := c.home(ev.ID), false, false, types.NoTimestamp
	if code := l.look(ctx, func(_ types.Millis, t *transaction.Table) {
		own, activeAt = t.Owns(ev.ID, ev.ProducerID)
		foreign = foreign || t.HasKept(ev.ID, ev.ProducerID)
		told = t.ToldToAbort(ev.ID, ev.ProducerID, ev.Epoch)
	}); code != errcode.None {
		return failed(code)
	}
	if own && activeAt >= promotedAt || !own && !foreign {
		return r, false
	}
	p := adoption.Producer{TransactionalID: ev.ID, ProducerID: ev.ProducerID, Epoch: ev.Epoch, Bumps: bumps}
	p.Ending = !own && (ev.Intent == transaction.ToCommit || ev.Intent == transaction.ToAbort && !told)
	claim, err := sources.Claim(ctx, p)
	switch {
	case own && claim.Replaces(activeAt):
		return failed(errcode.ProducerFenced)
	case own && (err == nil || errors.Is(err, ErrNotPromoted)):
		return r, false
	case err != nil:
		c.o.Logger.Debug("cannot adopt a producer yet", "transactionalId", ev.ID, "producerId", ev.ProducerID, "err", err)
		return failed(errcode.CoordinatorLoadInProgress)
	case claim.Generation == "":
		return r, false
	case c.isBehind(claim):
		return failed(errcode.CoordinatorLoadInProgress)
	case ev.Intent == transaction.ToInit:
		claim.Timeout = ev.Timeout
	}
	ev.Claim, ev.Bumps = claim, bumps
	if ev.FreshProducerID, err = c.o.ProducerIDs.Next(ctx); err != nil {
		return failed(errcode.CoordinatorNotAvailable)
	}
	r, code := submit[transaction.EndResponse](ctx, l, func(id transaction.RequestID) transaction.Event {
		ev.Request = id
		return ev
	})
	if code != errcode.None {
		return failed(code)
	}
	if r.Code == errcode.InvalidTxnState {
		sources.Rejected(p, claim)
	}
	return r, true
}
