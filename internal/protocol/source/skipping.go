package source

import (
	"context"
	"slices"

	"tidemark/internal/core/types"
)

type skippingKey struct{}

// Skipping returns a context whose requests fail at once with ErrUnreachable if they would go to a broker that is
// known not to respond. isSilent may be nil.
func Skipping(ctx context.Context, isSilent func(address string) bool) context.Context {
	if isSilent == nil {
		return ctx
	}
	return context.WithValue(ctx, skippingKey{}, isSilent)
}

// SkippingAlso returns a context that skips those of the brokers that have one of the ids, besides what ctx skips.
func SkippingAlso(ctx context.Context, brokers []Broker, ids []types.BrokerID) context.Context {
	return Skipping(ctx, func(address string) bool {
		isListed := func(b Broker) bool { return b.Address() == address && slices.Contains(ids, b.ID) }
		return slices.ContainsFunc(brokers, isListed) || skipped(ctx, address) != nil
	})
}

func skipped(ctx context.Context, address string) error {
	isSilent, isSet := ctx.Value(skippingKey{}).(func(string) bool)
	if isSet && isSilent(address) {
		return silenceOf(address)
	}
	return nil
}

func silenceOf(address string) error {
	return &Error{Kind: ErrUnreachable, Broker: address, Sentence: "the broker does not respond"}
}

// SetSilent names the brokers that have stopped responding. A request that any broker can serve tries them last.
// Those that wait for a newly silent one fail, as at a timeout, and continue elsewhere. Fetches are left alone.
func (c *Client) SetSilent(addresses []string) {
	waiting := map[linkKey]*link{}
	c.mu.Lock()
	for _, address := range addresses {
		for _, p := range []purpose{purposeRequests, purposeACLs, purposeUsers, purposeShareOffsets} {
			if key := (linkKey{address, p}); c.links[key] != nil && !slices.Contains(c.silent, address) {
				waiting[key] = c.links[key]
			}
		}
	}
	c.silent = addresses
	c.mu.Unlock()
	for key, l := range waiting {
		select {
		case l.turn <- struct{}{}:
			if l.c != nil {
				l.c.fail(silenceOf(key.address))
			}
			<-l.turn
		default: // it is being connected, which has a timeout of its own
		}
	}
}
