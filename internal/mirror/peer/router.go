package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

// A verb's change of a partition is its leader's to make (R7). The node that an
// operator talks to asks every live broker for its part, over the Kafka listener
// between brokers (key 32001), and puts the outcomes together.

// Handler performs one operation for what this broker leads or coordinates.
type Handler func(ctx context.Context, p Request) ([]Outcome, error)

// Router sends operations to the brokers of this cluster and dispatches those it receives.
type Router struct {
	env      *host.Env
	handlers map[string]Handler
	progress map[string]*atomic.Int64 // when each operation last made some
	held     heldBodies
}

// NewRouter returns a router that knows none of the services' operations.
func NewRouter(env *host.Env) *Router {
	router := &Router{env: env, handlers: map[string]Handler{}, held: heldBodies{bodies: map[string]*heldBody{}}}
	router.progress = map[string]*atomic.Int64{}
	router.Handle(opProgress, router.progressHere)
	return router
}

// Handle registers an operation's handler. All calls must precede the router's first use.
func (router *Router) Handle(operation string, h Handler) {
	router.handlers[operation], router.progress[operation] = h, new(atomic.Int64)
}

// Everywhere has every live broker do its part, and gives all outcomes in order.
// Brokers that could not be asked are in the error, beside the outcomes of the others.
func (router *Router) Everywhere(ctx context.Context, what string, p Request, patience time.Duration) ([]Outcome, error) {
	return router.Ask(ctx, router.liveBrokers(), what, p, patience)
}

func (router *Router) liveBrokers() (live []types.BrokerID) {
	for b := range router.env.Node.Image().Brokers() {
		live = append(live, b.ID)
	}
	return live
}

// Ask has brokers do their part, as everywhere does.
func (router *Router) Ask(ctx context.Context, brokers []types.BrokerID, what string, p Request, patience time.Duration) ([]Outcome, error) {
	me := router.env.Node.Me()
	p.Broker, p.Epoch = me.ID, me.Epoch
	var body []byte
	if slices.ContainsFunc(brokers, func(id types.BrokerID) bool { return id != me.ID }) {
		encoded, err := json.Marshal(p)
		if err != nil {
			return nil, err
		}
		body = encoded
	}
	var mu sync.Mutex
	var all []Outcome
	var faults []error
	var work sync.WaitGroup
	for _, id := range brokers {
		clock.Go(ctx, &work, func() {
			var list []Outcome
			var err error
			if id == me.ID {
				list, err = router.doPart(ctx, what, p)
			} else {
				list, err = router.askPart(ctx, id, what, body, host.ForSize(router.env.Node.Image(), patience))
			}
			mu.Lock()
			defer mu.Unlock()
			if all == nil && len(list) > 0 {
				all = list // saves the copy of a large response
			} else {
				all = append(all, list...)
			}
			if err != nil {
				faults = append(faults, &Error{Broker: id, Cause: err})
			}
		})
	}
	clock.Join(ctx, &work)
	slices.SortFunc(all, func(a, b Outcome) int { return host.ComparePartitions(a.TopicPartition, b.TopicPartition) })
	return all, errors.Join(faults...)
}

func (router *Router) askPart(ctx context.Context, id types.BrokerID, what string, body []byte, patience time.Duration) ([]Outcome, error) {
	waiting := ctx
	if patience >= QueryTimeout {
		waiting = source.WithExtension(ctx, func() bool {
			return router.isProgressing(ctx, id, ProgressQuery{what, patience / 2})
		})
	}
	raw, err := router.exchange(waiting, id, what, body, patience)
	if err != nil {
		return nil, err
	}
	var list []Outcome
	return list, json.Unmarshal(raw, &list)
}

// Serve handles an encoded request from another broker of this cluster.
func (router *Router) Serve(ctx context.Context, what string, body []byte) ([]byte, error) {
	var p Request
	if err := json.Unmarshal(body, &p); err != nil {
		return nil, wire.Errorf(wire.ErrInvalidRequest, "cannot decode the body of %s: %v", what, err)
	}
	if e, ok := router.env.Node.Image().BrokerEpoch(p.Broker); !ok || e != p.Epoch {
		return nil, wire.Errorf(wire.ErrClusterAuthorizationFailed, "only registered brokers of this cluster may request %s", what)
	}
	response, err := router.servePaged(ctx, what, p)
	if err != nil {
		return nil, wire.Errorf(wire.ErrInvalidRequest, "%v", err)
	}
	return response, nil
}

func (router *Router) doPart(ctx context.Context, what string, p Request) ([]Outcome, error) {
	if h := router.handlers[what]; h != nil {
		return h(context.WithValue(ctx, progressKey{}, &progress{router.progress[what], progressOf(ctx)}), p)
	}
	return nil, fmt.Errorf("this broker does not support operation %q: it runs another version", what)
}

// Error is a failure at a broker of this cluster. An error code in its cause does not come from a mirror's source.
type Error struct {
	Broker types.BrokerID
	Cause  error
}

func (e *Error) Error() string { return fmt.Sprintf("broker %d: %v", e.Broker, e.Cause) }
func (e *Error) Unwrap() error { return e.Cause }
