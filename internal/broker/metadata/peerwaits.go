package metadata

import (
	"context"
	"errors"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// ErrRegistrationEnded is the cause of a context that WhileRegistered has canceled.
var ErrRegistrationEnded = errors.New("its registration ended before it responded")

// WhileRegistered returns a context for a request to another broker. It is canceled once that broker's present
// registration has ended, because a frozen broker closes no connection and others take over its work.
// The caller must call release.
func (s *Session) WhileRegistered(ctx context.Context, id types.BrokerID) (_ context.Context, release func()) {
	return s.view.waits.add(ctx, id, s.Image)
}

// peerWaits are the requests to other brokers that are in progress.
type peerWaits struct {
	mu  sync.Mutex
	all map[*peerWait]bool // guarded by mu
}

type peerWait struct {
	broker types.BrokerID
	epoch  types.BrokerEpoch
	cancel context.CancelCauseFunc
}

func (w *peerWaits) add(ctx context.Context, id types.BrokerID, image func() *meta.Image) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	epoch, registered := image().BrokerEpoch(id) // under the lock, so that cancelEnded sees the wait of an older image
	if !registered {
		cancel(ErrRegistrationEnded)
		return ctx, func() {}
	}
	wait := &peerWait{broker: id, epoch: epoch, cancel: cancel}
	if w.all == nil {
		w.all = map[*peerWait]bool{}
	}
	w.all[wait] = true
	return ctx, func() {
		cancel(nil)
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.all, wait)
	}
}

// cancelEnded takes an image that has been published.
func (w *peerWaits) cancelEnded(image *meta.Image) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for wait := range w.all {
		epoch, registered := image.BrokerEpoch(wait.broker)
		if !registered || epoch != wait.epoch {
			wait.cancel(ErrRegistrationEnded)
		}
	}
}
