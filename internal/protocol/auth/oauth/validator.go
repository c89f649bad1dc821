package oauth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth"
	"tidemark/internal/protocol/auth/jaas"
)

var algorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}

func subjectClaim(props map[string]string) string {
	return cmp.Or(props["sasl.oauthbearer.sub.claim.name"], "sub")
}

// Validator checks the tokens of one listener. It is a stateless auth.Exchange.
type Validator struct {
	keys         keySet
	expected     jwt.Expected
	anyAudience  bool
	skew         time.Duration
	subjectClaim string
}

// NewValidator reads a listener's settings and loads the signing keys. An unreachable issuer
// is logged and tried again later, so that a standby can start during an outage.
func NewValidator(ctx context.Context, props map[string]string, login jaas.Entry, log *slog.Logger) (*Validator, error) {
	e, err := newEndpoint(props, JWKSURLKey, login)
	duration := func(key, otherwise string, unit time.Duration) time.Duration {
		n, parseErr := strconv.ParseUint(cmp.Or(props[key], otherwise), 10, 63)
		if parseErr != nil {
			err = errors.Join(err, properties.Errorf(key, "must be an integer of at least 0"))
		}
		return time.Duration(min(n, 1<<32)) * unit
	}
	v := &Validator{
		keys:         keySet{endpoint: e, log: log, now: time.Now, maxAge: duration("sasl.oauthbearer.jwks.endpoint.refresh.ms", "3600000", time.Millisecond)},
		expected:     jwt.Expected{Issuer: props["sasl.oauthbearer.expected.issuer"], AnyAudience: properties.List(props["sasl.oauthbearer.expected.audience"])},
		anyAudience:  strings.EqualFold(props["sasl.oauthbearer.allow.unverified.audience"], "true"),
		skew:         duration("sasl.oauthbearer.clock.skew.seconds", "30", time.Second),
		subjectClaim: subjectClaim(props),
	}
	for _, claim := range []string{"issuer", "audience"} {
		key, optOut := "sasl.oauthbearer.expected."+claim, "sasl.oauthbearer.allow.unverified."+claim
		switch {
		case props[key] != "":
		case strings.EqualFold(props[optOut], "false"):
			err = errors.Join(err, properties.Errorf(optOut, "is false, so %s must be set", key))
		case props[optOut] == "" && err == nil:
			log.Warn(key + " is not set: tokens meant for other services may be accepted")
		}
	}
	if err != nil {
		return nil, err
	}
	if len(v.keys.find(ctx, "")) == 0 && e.file != "" {
		return nil, properties.Errorf(JWKSURLKey, "cannot load a signing key from %s", e.file)
	}
	return v, nil
}

// Problems names the signing keys that cannot be used. It does not contact the issuer.
func (v *Validator) Problems() []string {
	if problems := v.keys.problems.Load(); problems != nil {
		return *problems
	}
	return nil
}

var (
	initialResponse = regexp.MustCompile(`^n,(?:a=([^,]*))?,\x01(?:[^\x01]+\x01)*?auth=(?i:bearer) +([^\x01]+)\x01(?:[^\x01]+\x01)*\x01$`)
	saslName        = strings.NewReplacer("=2C", ",", "=3D", "=")
)

// Step implements auth.Exchange.
func (v *Validator) Step(ctx context.Context, message []byte) ([]byte, *auth.Identity, error) {
	m := initialResponse.FindStringSubmatch(string(message))
	if m == nil {
		return nil, nil, errors.New("the message contains no bearer token")
	}
	id, err := v.validate(ctx, m[2])
	if err == nil && m[1] != "" && saslName.Replace(m[1]) != id.User {
		return nil, nil, errors.New("the authorization id differs from the token's subject")
	}
	return nil, id, err
}

func (v *Validator) validate(ctx context.Context, value string) (*auth.Identity, error) {
	parsed, err := jwt.ParseSigned(value, algorithms)
	if err != nil {
		return nil, errors.New("the token is not a JWT with a public-key signature")
	}
	header := parsed.Headers[0]
	keys := v.keys.find(ctx, header.KeyID)
	if len(keys) == 0 {
		return nil, errors.New("the token's signing key is unknown, or the issuer's keys cannot be loaded")
	}
	var claims jwt.Claims
	var all map[string]any
	if !slices.ContainsFunc(keys, func(key jose.JSONWebKey) bool {
		return (key.Algorithm == "" || key.Algorithm == header.Algorithm) && parsed.Claims(key, &claims, &all) == nil
	}) {
		return nil, errors.New("the token's signature is invalid")
	}
	now := v.keys.now()
	user, _ := all[v.subjectClaim].(string)
	// Kafka also rejects a token that names an audience when none is expected.
	unexpectedAudience := len(v.expected.AnyAudience) == 0 && len(claims.Audience) > 0 && !v.anyAudience
	hasIssuedAt := claims.IssuedAt != nil
	claims.IssuedAt = nil // Kafka requires iat, but does not compare it with the clock
	switch err := claims.ValidateWithLeeway(v.expected.WithTime(now), v.skew); {
	case claims.Expiry == nil || !hasIssuedAt || properties.Trim(user) == "":
		return nil, fmt.Errorf("the token must have the claims exp, iat and %s", v.subjectClaim)
	case errors.Is(err, jwt.ErrInvalidIssuer):
		return nil, errors.New("the token's issuer is not sasl.oauthbearer.expected.issuer")
	case errors.Is(err, jwt.ErrInvalidAudience), unexpectedAudience:
		return nil, errors.New("the token's audience is not in sasl.oauthbearer.expected.audience")
	case errors.Is(err, jwt.ErrExpired):
		return nil, errors.New("the token has expired")
	case err != nil:
		return nil, errors.New("the token is not valid yet")
	}
	id := &auth.Identity{User: properties.Trim(user), Expires: claims.Expiry.Time()}
	if !id.Expires.After(now) {
		id.Expires = id.Expires.Add(v.skew)
	}
	return id, nil
}
