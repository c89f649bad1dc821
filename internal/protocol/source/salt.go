package source

import (
	"context"
	"encoding/base64"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// SaltBroker is a broker at which the salts of SCRAM credentials can be read.
type SaltBroker struct {
	// Mechanisms are those that its listener offers. Asking for another one counts as a failed authentication.
	Mechanisms []string
	// Salt begins to authenticate as a user, and closes the connection once the broker has sent the salt (RFC 5802,
	// section 5). Kafka counts that as neither a success nor a failure, provided that it has the credential.
	// Otherwise the error is ErrAuth.
	Salt func(ctx context.Context, user, mechanism string) ([]byte, error)
}

// SaltBroker returns the broker that lists the users, so that both come from the same metadata.
func (c *Client) SaltBroker(ctx context.Context) (broker SaltBroker, err error) {
	err = c.anyBrokerFor(ctx, purposeUsers, func(cn *conn) error {
		broker.Mechanisms = cn.mechanisms
		broker.Salt = func(ctx context.Context, user, mechanism string) ([]byte, error) {
			return readSalt(ctx, cn, user, mechanism)
		}
		return nil
	})
	return broker, err
}

var saslName = strings.NewReplacer("=", "=3D", ",", "=2C")

// readSalt uses a new connection to the broker of another one.
func readSalt(ctx context.Context, other *conn, user, mechanism string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, other.cfg.ConnectTimeout)
	defer cancel()
	cn, err := dial(ctx, other.cfg, other.address, purposeUsers)
	if err != nil {
		return nil, err
	}
	defer cn.close()
	cn.versions = other.versions
	rejected := func(code int16) error {
		return &Error{Kind: ErrAuth, Broker: cn.address, Op: mechanism, Sentence: "the broker sent no salt", Code: Code(code)}
	}
	handshake := kmsg.NewPtrSASLHandshakeRequest()
	handshake.Mechanism = mechanism
	kr, err := cn.ask(ctx, handshake)
	if err != nil {
		return nil, err
	}
	if code := kr.(*kmsg.SASLHandshakeResponse).ErrorCode; code != 0 {
		return nil, rejected(code)
	}
	first := kmsg.NewPtrSASLAuthenticateRequest()
	first.SASLAuthBytes = []byte("n,,n=" + saslName.Replace(user) + ",r=tidemark") // no proof follows, so any nonce will do
	if kr, err = cn.ask(ctx, first); err != nil {
		return nil, err
	}
	resp := kr.(*kmsg.SASLAuthenticateResponse)
	for attribute := range strings.SplitSeq(string(resp.SASLAuthBytes), ",") {
		encoded, isSalt := strings.CutPrefix(attribute, "s=")
		if salt, err := base64.StdEncoding.DecodeString(encoded); isSalt && err == nil && len(salt) > 0 {
			return salt, nil
		}
	}
	return nil, rejected(resp.ErrorCode)
}
