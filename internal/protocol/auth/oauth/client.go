package oauth

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/sasl"
	bearer "github.com/twmb/franz-go/pkg/sasl/oauth"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth/jaas"
)

// While a token is valid, a refresh may delay a connection by refreshWait once per retryInterval.
const (
	refreshWait   = 3 * time.Second
	retryInterval = 10 * time.Second
)

// Client is a sasl.Mechanism that obtains tokens with the client credentials grant, or reads them from a file.
type Client struct {
	// ID is the client id; it may be empty with a token file.
	ID string

	endpoint     endpoint
	basic, scope string
	subjectClaim string
	extensions   map[string]string
	now          func() time.Time

	turn   chan struct{} // held during a refresh
	cached atomic.Pointer[token]
}

type token struct {
	value, subject     string
	refreshAt, expires time.Time
}

// NewClient validates a client's settings without contacting the issuer.
func NewClient(props map[string]string, login jaas.Entry) (*Client, error) {
	e, err := newEndpoint(props, TokenURLKey, login)
	id := cmp.Or(props["sasl.oauthbearer.client.credentials.client.id"], login.Options["clientId"])
	secret := cmp.Or(props["sasl.oauthbearer.client.credentials.client.secret"], login.Options["clientSecret"])
	if e.file == "" && (id == "" || secret == "") {
		err = errors.Join(err, properties.Errorf("sasl.jaas.config", "OAUTHBEARER needs clientId and clientSecret"))
	}
	if err != nil {
		return nil, err
	}
	c := &Client{ID: id, endpoint: e, scope: cmp.Or(props["sasl.oauthbearer.scope"], login.Options["scope"]), subjectClaim: subjectClaim(props),
		extensions: login.Prefixed("extension_"), now: time.Now, turn: make(chan struct{}, 1)}
	if strings.EqualFold(props["sasl.oauthbearer.header.urlencode"], "true") {
		id, secret = url.QueryEscape(id), url.QueryEscape(secret)
	}
	c.basic = base64.StdEncoding.EncodeToString([]byte(id + ":" + secret))
	c.cached.Store(&token{})
	return c, nil
}

// Name implements sasl.Mechanism.
func (c *Client) Name() string { return "OAUTHBEARER" }

// Subject returns the user name in the latest token, or "" if it is unknown.
func (c *Client) Subject() string { return c.cached.Load().subject }

// Authenticate implements sasl.Mechanism.
func (c *Client) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	value, err := c.token(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot get a token from %s: %w", TokenURLKey, err)
	}
	return bearer.Auth{Token: value, Extensions: c.extensions}.AsMechanism().Authenticate(ctx, address)
}

func (c *Client) token(ctx context.Context) (string, error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	old := *c.cached.Load()
	if c.now().Before(old.expires) {
		if c.endpoint.file == "" && c.now().Before(old.refreshAt) {
			return old.value, nil
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, refreshWait)
		defer cancel()
	}
	next, err := c.request(ctx)
	if err != nil {
		if !c.now().Before(old.expires) {
			return "", err
		}
		next, next.refreshAt = old, c.now().Add(retryInterval)
	}
	c.cached.Store(&next)
	return next.value, nil
}

func (c *Client) request(ctx context.Context) (token, error) {
	form := url.Values{"grant_type": {"client_credentials"}}
	if c.scope != "" {
		form.Set("scope", c.scope)
	}
	header := http.Header{"Authorization": {"Basic " + c.basic}, "Content-Type": {"application/x-www-form-urlencoded"}}
	status, body, err := c.endpoint.fetch(ctx, http.MethodPost, header, form)
	if err != nil {
		return token{}, err
	}
	if c.endpoint.file != "" {
		return c.describe(strings.TrimSpace(string(body)), 0)
	}
	var response struct {
		AccessToken string      `json:"access_token"`
		ExpiresIn   json.Number `json:"expires_in"`
		Error       string      `json:"error"`
	}
	_ = json.Unmarshal(body, &response) // a missing token is reported below
	if status != http.StatusOK {
		return token{}, fmt.Errorf("the issuer responded with HTTP %d %.40q; check the client id, secret and scope", status, response.Error)
	}
	seconds, _ := response.ExpiresIn.Int64()
	return c.describe(response.AccessToken, time.Duration(seconds)*time.Second)
}

// describe reads a token's expiry and subject. Verifying it is the broker's job.
func (c *Client) describe(value string, lifetime time.Duration) (token, error) {
	if value == "" {
		return token{}, errors.New("it contains no access token")
	}
	now := c.now()
	t := token{value: value, expires: now.Add(lifetime)}
	var claims jwt.Claims
	var all map[string]any
	if parsed, err := jwt.ParseSigned(value, algorithms); err == nil && parsed.UnsafeClaimsWithoutVerification(&claims, &all) == nil && claims.Expiry != nil {
		t.subject, _ = all[c.subjectClaim].(string)
		if t.expires = claims.Expiry.Time(); t.expires.Before(now) {
			return token{}, fmt.Errorf("the token expired at %s", t.expires.UTC().Format(time.RFC3339))
		}
	}
	// Connections are replaced after 80% of their session, and should then get a new token.
	t.refreshAt = now.Add(t.expires.Sub(now) / 4 * 3)
	return t, nil
}
