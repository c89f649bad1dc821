package auth

import (
	"context"
	"time"

	"tidemark/internal/protocol/wire"
)

// The mechanisms whose credentials come from a third party.
const (
	OAuthBearer = "OAUTHBEARER"
	GSSAPI      = "GSSAPI"
)

// Identity is an authenticated client.
type Identity struct {
	User string
	// Expires, unless zero, is when the client must have reauthenticated.
	Expires time.Time
}

// An Exchange is the server's side of one authentication.
type Exchange interface {
	// Step handles a client's message, and returns an identity after the last one.
	// The text of an error is sent to the client.
	Step(ctx context.Context, message []byte) (reply []byte, id *Identity, err error)
}

func (l *Login) stepExchange(ctx context.Context, message []byte) ([]byte, error) {
	reply, id, err := l.exchange.Step(ctx, message)
	if err != nil {
		_ = l.refuse(ctx) // its message is about passwords
		return nil, wire.Errorf(wire.ErrSaslAuthenticationFailed, "Authentication failed: %v.", err)
	}
	if id == nil {
		return reply, nil
	}
	l.attempt.user = id.User
	return reply, l.succeed(ctx, *id)
}

// sessionLifetime is the shorter of the configured limit and the credential's validity; 0 for no limit.
func (v *Verifier) sessionLifetime(mechanism string, id Identity) time.Duration {
	limit := v.opts.Lifetimes[mechanism]
	if id.Expires.IsZero() {
		return limit
	}
	const year = 365 * 24 * time.Hour // keeps clients' nanosecond arithmetic from overflowing
	left := min(max(time.Until(id.Expires), time.Millisecond), year)
	if limit > 0 {
		return min(left, limit)
	}
	return left
}
