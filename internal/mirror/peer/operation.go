package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/core/types"
)

// Operation is a request between brokers, with the types of its body and of each broker's result.
// Every new operation is one of these, and adds no field to Request or Outcome.
type Operation[In, Out any] struct {
	Name    string
	Timeout time.Duration
	Field   Field
}

// Field names the JSON field that carries an operation's body and its result.
type Field int

// New operations use FieldBody. The others are what released nodes expect.
const (
	FieldBody Field = iota
	FieldReturn
	FieldRestore
	FieldArrivals // for results only: the body is a Since
)

// None is the body of an operation that sends none.
type None struct{}

// Since is a body that travels in the request's since field.
type Since types.Millis

// Header is what a handler learns about a request besides its body.
type Header struct {
	Sender types.BrokerID
	Mirror string
}

// ErrNoResult is returned by a handler that has nothing to report. The sender gets neither a result nor an error.
var ErrNoResult = errors.New("no result")

// Handle registers the operation's handler. The result is encoded after f has returned, so it must not change then.
func (op Operation[In, Out]) Handle(router *Router, f func(context.Context, Header, In) (Out, error)) {
	router.Handle(op.Name, func(ctx context.Context, p Request) ([]Outcome, error) {
		in, err := op.decode(&p)
		if err != nil {
			return nil, err
		}
		out, err := f(ctx, Header{Sender: p.Broker, Mirror: p.Mirror}, in)
		if errors.Is(err, ErrNoResult) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		var o Outcome
		*op.Field.ofOutcome(&o), err = json.Marshal(out)
		return []Outcome{o}, err
	})
}

// Ask returns the results that arrived, in no particular order, and an error for the brokers that failed.
func (op Operation[In, Out]) Ask(
	ctx context.Context, router *Router, brokers []types.BrokerID, mirror string, in In,
) ([]Out, error) {
	p := Request{Mirror: mirror}
	if err := op.encode(&p, in); err != nil {
		return nil, err
	}
	outcomes, failed := router.Ask(ctx, brokers, op.Name, p, op.Timeout)
	results := make([]Out, 0, len(outcomes))
	for i := range outcomes {
		var out Out
		if err := json.Unmarshal(*op.Field.ofOutcome(&outcomes[i]), &out); err != nil {
			failed = errors.Join(failed, fmt.Errorf("cannot decode a result of %s: %w", op.Name, err))
			continue
		}
		results = append(results, out)
	}
	return results, failed
}

// Everywhere is Ask for all live brokers.
func (op Operation[In, Out]) Everywhere(ctx context.Context, router *Router, mirror string, in In) ([]Out, error) {
	return op.Ask(ctx, router, router.liveBrokers(), mirror, in)
}

// AskOne returns the result of one broker, and fails if it has none.
func (op Operation[In, Out]) AskOne(
	ctx context.Context, router *Router, broker types.BrokerID, mirror string, in In,
) (out Out, err error) {
	results, err := op.Ask(ctx, router, []types.BrokerID{broker}, mirror, in)
	if err != nil {
		return out, err
	}
	if len(results) != 1 {
		return out, fmt.Errorf("broker %d sent no result", broker)
	}
	return results[0], nil
}

func (op Operation[In, Out]) encode(p *Request, in In) (err error) {
	switch body := any(in).(type) {
	case None:
	case Since:
		p.Since = types.Millis(body)
	default:
		*op.Field.ofRequest(p), err = json.Marshal(body)
	}
	return err
}

func (op Operation[In, Out]) decode(p *Request) (in In, err error) {
	switch body := any(&in).(type) {
	case *None:
	case *Since:
		*body = Since(p.Since)
	default:
		err = json.Unmarshal(*op.Field.ofRequest(p), body)
	}
	return in, err
}

func (f Field) ofRequest(p *Request) *json.RawMessage {
	switch f {
	case FieldReturn:
		return &p.Return
	case FieldRestore:
		return &p.Restore
	}
	return &p.Body
}

func (f Field) ofOutcome(o *Outcome) *json.RawMessage {
	switch f {
	case FieldReturn:
		return &o.Return
	case FieldRestore:
		return &o.Restore
	case FieldArrivals:
		return &o.Arrivals
	}
	return &o.Body
}
