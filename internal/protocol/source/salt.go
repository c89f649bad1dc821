package source

import (
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
)

// SaltBroker is a broker at which the salts of SCRAM credentials can be read.
type SaltBroker struct {
	// Mechanisms are those that its listeners offer. Asking for another one counts as a failed authentication.
	Mechanisms []string
	// Salt begins to authenticate as a user, and closes the connection once the broker has sent the salt (RFC 5802,
	// section 5). Kafka counts that as neither a success nor a failure, provided that it has the credential.
	// Otherwise the error is ErrAuth.
	Salt func(ctx context.Context, user, mechanism string) ([]byte, error)
	// Accepts authenticates with a password. A rejection counts as a failed authentication at the broker.
	Accepts func(ctx context.Context, user, mechanism, password string) (bool, error)
}

// saltRoute leads to a listener that offers a SCRAM mechanism.
type saltRoute struct {
	cfg      *Config
	address  string
	versions versionTable
	// isOther is set if the mirror does not use that listener. Its address may be the clients', and lead to the standby.
	isOther bool
}

// errOtherBroker keeps the salts of another cluster from counting as new passwords.
var errOtherBroker = errors.New("the source's SCRAM listener leads to a broker that offers other requests than the source")

// SaltBroker returns the broker that lists the users, so that both come from the same metadata. For those of the wanted
// mechanisms that the client's own listener lacks, it looks for another listener in the broker's configs.
func (c *Client) SaltBroker(ctx context.Context, wanted []string) (broker SaltBroker, err error) {
	var own *conn
	err = c.anyBrokerFor(ctx, purposeUsers, func(cn *conn) error {
		own = cn
		return nil
	})
	if err != nil {
		return broker, err
	}
	routes := map[string]saltRoute{}
	if slices.ContainsFunc(wanted, func(m string) bool { return !slices.Contains(own.mechanisms, m) }) {
		others, _ := c.otherSaltRoutes(ctx, own) // the check reports unread salts, and deleted users must still be removed
		maps.Copy(routes, others)
	}
	for _, mechanism := range own.mechanisms {
		routes[mechanism] = saltRoute{cfg: own.cfg, address: own.address, versions: own.versions}
	}
	broker.Mechanisms = slices.Sorted(maps.Keys(routes))
	broker.Salt = func(ctx context.Context, user, mechanism string) ([]byte, error) {
		return readSalt(ctx, routes[mechanism], user, mechanism)
	}
	broker.Accepts = func(ctx context.Context, user, mechanism, password string) (bool, error) {
		return tryPassword(ctx, routes[mechanism], &SASLConfig{Mechanism: mechanism, Username: user, Password: password})
	}
	return broker, nil
}

// open returns a new connection that has yet to authenticate.
func (r saltRoute) open(ctx context.Context) (*conn, error) {
	cn, err := dial(ctx, r.cfg, r.address, purposeUsers)
	if err != nil {
		return nil, err
	}
	cn.versions = r.versions
	if r.isOther { // only an authenticated client could ask for the cluster id
		err = cn.negotiate(ctx, cleanVersion(""))
	}
	if err == nil && !maps.Equal(cn.versions, r.versions) {
		err = errOtherBroker
	}
	if err != nil {
		cn.close()
		return nil, err
	}
	return cn, nil
}

func tryPassword(ctx context.Context, route saltRoute, login *SASLConfig) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, route.cfg.ConnectTimeout)
	defer cancel()
	login.Client = login.passwordMechanism()
	cfg := *route.cfg
	cfg.SASL, route.cfg = login, &cfg
	cn, err := route.open(ctx)
	if err != nil {
		return false, err
	}
	defer cn.close()
	err = cn.logIn(ctx)
	if CodeOf(err) == errcode.SaslAuthenticationFailed {
		return false, nil
	}
	return err == nil, err
}

var saslName = strings.NewReplacer("=", "=3D", ",", "=2C")

// readSalt uses a new connection.
func readSalt(ctx context.Context, other saltRoute, user, mechanism string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, other.cfg.ConnectTimeout)
	defer cancel()
	cn, err := other.open(ctx)
	if err != nil {
		return nil, err
	}
	defer cn.close()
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
