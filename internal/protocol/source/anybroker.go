package source

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
)

// learnedRejections is how many learned addresses may reject a connection before the others are
// skipped. It bounds the failed authentications that a wrong password causes at a large source.
const learnedRejections = 2

// anyBroker calls f with a connection to one broker after another, until one responds.
func (c *Client) anyBroker(ctx context.Context, f func(*conn) error) error {
	return c.anyBrokerFor(ctx, purposeRequests, f)
}

// anyBrokerFor is anyBroker on the connections of one purpose. Any address may have passed to
// another cluster or service, so a rejected connection is an error only if no other address works.
func (c *Client) anyBrokerFor(ctx context.Context, p purpose, f func(*conn) error) error {
	var unreachable, rejectedByLearned []error
	var rejectedByConfigured error
	candidates := c.candidates()
	for _, address := range append(candidates, c.fallbacks(candidates)...) {
		configured := slices.Contains(c.cfg.Bootstrap, address)
		if !configured && len(rejectedByLearned) == learnedRejections {
			continue
		}
		cn, err := c.connection(ctx, address, p)
		connected := err == nil
		if connected {
			err = f(cn)
		} else if !configured {
			err = asMoved(err)
		}
		switch {
		case err == nil, errors.Is(err, ErrClosed):
			return err
		case ctx.Err() != nil:
			return cmp.Or(rejectedByConfigured, cmp.Or(rejectedByLearned...), err)
		case errors.Is(err, ErrUnreachable), errors.Is(err, ErrTimeout):
			unreachable = append(unreachable, err)
		case connected:
			return err
		case configured:
			rejectedByConfigured = err
		default:
			rejectedByLearned = append(rejectedByLearned, err)
		}
		c.mu.Lock()
		c.rotation++
		c.mu.Unlock()
	}
	return cmp.Or(rejectedByConfigured, cmp.Or(rejectedByLearned...), noneReachable(unreachable))
}

func noneReachable(failures []error) error {
	if len(failures) <= 1 {
		return cmp.Or(failures...)
	}
	texts := make([]string, len(failures))
	for i, err := range failures {
		texts[i] = err.Error()
	}
	return &Error{Kind: ErrUnreachable, Sentence: "no broker of the source can be reached: " + strings.Join(texts, "; ")}
}

// asMoved makes a learned address at which another cluster responds count as unreachable.
func asMoved(err error) error {
	var found *Error
	if errors.Is(err, ErrOtherCluster) && errors.As(err, &found) {
		return &Error{Kind: ErrUnreachable, Broker: found.Broker, Sentence: found.Sentence}
	}
	return err
}
