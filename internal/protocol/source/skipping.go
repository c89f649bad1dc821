package source

import "context"

type skippingKey struct{}

// Skipping returns a context whose requests fail at once with ErrUnreachable if they would go to a broker that is
// known not to respond. isSilent may be nil.
func Skipping(ctx context.Context, isSilent func(address string) bool) context.Context {
	if isSilent == nil {
		return ctx
	}
	return context.WithValue(ctx, skippingKey{}, isSilent)
}

func skipped(ctx context.Context, address string) error {
	isSilent, isSet := ctx.Value(skippingKey{}).(func(string) bool)
	if isSet && isSilent(address) {
		return &Error{Kind: ErrUnreachable, Broker: address, Sentence: "the broker does not respond"}
	}
	return nil
}
