package transactions

import (
	"context"

	"tidemark/internal/core/adoption"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

// Sources knows the producers of the clusters that this one mirrors.
type Sources interface {
	// Claim returns the zero claim if no mirror can have brought the producer, and an error if
	// that cannot be determined yet.
	Claim(ctx context.Context, p adoption.Producer) (transaction.Claim, error)
	// Rejected reports a producer whose transaction could not be ended as it asked.
	Rejected(p adoption.Producer, c transaction.Claim)
}

// adopt handles a request if its producer id comes from a mirror's source. ev.Timeout is an InitProducerId's.
func (c *Coordinator) adopt(ctx context.Context, ev transaction.Adopt, bumps bool) (r transaction.EndResponse, handled bool) {
	image := c.o.Image()
	if !adoption.IsForeign(image, ev.ProducerID) || image.FeatureLevel(meta.FeatureMetadata) < meta.LevelRepair {
		return r, false
	}
	sources := c.o.Sources()
	if sources == nil {
		return r, false
	}
	failed := func(code errcode.Code) (transaction.EndResponse, bool) {
		return transaction.EndResponse{Code: code, ProducerID: types.NoProducer, Epoch: transaction.NoEpoch}, true
	}
	l, own, told := c.home(ev.ID), false, false
	if code := l.look(ctx, func(_ types.Millis, t *transaction.Table) {
		own, told = t.Owns(ev.ID, ev.ProducerID), t.ToldToAbort(ev.ID, ev.ProducerID, ev.Epoch)
	}); code != errcode.None {
		return failed(code)
	}
	if own {
		return r, false
	}
	p := adoption.Producer{TransactionalID: ev.ID, ProducerID: ev.ProducerID, Epoch: ev.Epoch, Bumps: bumps}
	p.Ending = ev.Intent == transaction.ToCommit || ev.Intent == transaction.ToAbort && !told
	claim, err := sources.Claim(ctx, p)
	switch {
	case err != nil:
		c.o.Logger.Debug("cannot adopt a producer yet", "transactionalId", ev.ID, "producerId", ev.ProducerID, "err", err)
		return failed(errcode.CoordinatorLoadInProgress)
	case claim.Generation == "":
		return r, false
	case ev.Intent == transaction.ToInit:
		claim.Timeout = ev.Timeout
	}
	ev.Claim = claim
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
