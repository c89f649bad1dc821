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
		return &Error{Kind: ErrUnreachable, Broker: address, Sentence: "the broker does not respond"}
	}
	return nil
}
