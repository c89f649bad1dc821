package peer

import (
	"context"
	"encoding/json"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
)

// An operation that reads logs can take any time. When its timeout ends, the sender asks whether the other
// broker is still making progress with it, and if so waits for another period.

const opProgress = "progress"

// ProgressQuery asks whether an operation has made progress recently.
type ProgressQuery struct {
	Operation string        `json:"operation"`
	Within    time.Duration `json:"within"`
}

// progress links an operation's context to the time of its last progress, and to the operation that it is part of.
type progress struct {
	at     *atomic.Int64 // Unix milliseconds
	parent *progress
}

type progressKey struct{}

func progressOf(ctx context.Context) *progress {
	p, _ := ctx.Value(progressKey{}).(*progress)
	return p
}

// Progress notes that the operation which ctx belongs to has completed another piece of its work.
func Progress(ctx context.Context) {
	for p := progressOf(ctx); p != nil; p = p.parent {
		p.at.Store(clock.Now(ctx).UnixMilli())
	}
}

// progressHere returns one outcome if the operation has made progress, and otherwise none.
func (router *Router) progressHere(ctx context.Context, p Request) ([]Outcome, error) {
	if p.Progress == nil {
		return nil, nil
	}
	at := router.progress[p.Progress.Operation]
	if at == nil || clock.Since(ctx, time.UnixMilli(at.Load())) > p.Progress.Within {
		return nil, nil
	}
	return []Outcome{{}}, nil
}

// isProgressing asks a broker. If it does not respond, its timeout stands.
func (router *Router) isProgressing(ctx context.Context, id types.BrokerID, q ProgressQuery) bool {
	me := router.env.Node.Me()
	body, err := json.Marshal(Request{Broker: me.ID, Epoch: me.Epoch, Progress: &q})
	if err != nil {
		return false
	}
	list, err := router.askPart(ctx, id, opProgress, body, StatusTimeout)
	if err != nil || len(list) == 0 {
		return false
	}
	Progress(ctx)
	return true
}
