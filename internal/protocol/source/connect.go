package source

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/protocol/wire"
)

// connect dials, does TLS, ApiVersions and the log-in, within cfg.ConnectTimeout.
func connect(ctx context.Context, cfg *Config, softwareVersion, address string, p purpose) (_ *conn, err error) {
	defer func() {
		if err != nil && cfg.TLS != nil {
			if expired := cfg.TLS.Expired(); expired != nil {
				err = fmt.Errorf("%w; %w", expired, err)
			}
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, cfg.ConnectTimeout)
	defer cancel()
	c, err := dial(ctx, cfg, address, p)
	if err != nil {
		return nil, err
	}
	err = c.negotiate(ctx, softwareVersion)
	if errors.Is(err, ErrUnreachable) {
		// A broker that doesn't know ApiVersions 3 may close instead of falling back (before KIP-511).
		c.close()
		if c, err = dial(ctx, cfg, address, p); err != nil {
			return nil, err
		}
		if err = c.negotiateAt(ctx, 0, softwareVersion); errors.Is(err, ErrUnreachable) {
			err = &Error{Kind: ErrUnreachable, Broker: address, Cause: err,
				Sentence: "the broker closed the connection at the first request; it may be down behind a proxy. " +
					"If it is running, check that security.protocol matches the port, and ssl.keystore.location"}
		}
	}
	if err == nil && cfg.SASL != nil {
		err = c.logIn(ctx)
	}
	if err == nil && p != purposeDirect {
		err = c.versions.checkRequired(address)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

func dialTCP(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", address)
}

func dial(ctx context.Context, cfg *Config, address string, p purpose) (*conn, error) {
	nc, err := cfg.DialContext(ctx, "tcp", address)
	if err != nil {
		op := "connect"
		if to := cfg.addresses.apply(address); to != address {
			op += " through " + to
		}
		return nil, ioError(address, op, err)
	}
	c := &conn{
		address: address, nc: nc, in: bufio.NewReaderSize(nc, readBytes), cfg: cfg, slots: make(chan struct{}, pipelineMax), lastUsed: time.Now(),
		formatter: kmsg.NewRequestFormatter(kmsg.FormatterClientID(cfg.ClientID)),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	if p >= purposeFetches {
		c.turn = make(chan struct{}, 1)
		return c, nil
	}
	c.reader.Add(1)
	go c.read()
	return c, nil
}

// negotiate asks for the API versions, falling back to version 0 where the broker says so (KIP-511).
func (c *conn) negotiate(ctx context.Context, softwareVersion string) error {
	err := c.negotiateAt(ctx, apiOf(18).max, softwareVersion)
	if se, ok := errors.AsType[*Error](err); ok && se.Code == CodeUnsupportedVersion {
		return c.negotiateAt(ctx, 0, softwareVersion)
	}
	return err
}

func (c *conn) negotiateAt(ctx context.Context, version int16, softwareVersion string) error {
	req := kmsg.NewPtrApiVersionsRequest()
	req.SetVersion(version)
	// For this name (KIP-511) a Tidemark source lists its own APIs too.
	req.ClientSoftwareName, req.ClientSoftwareVersion = wire.SoftwareName, softwareVersion
	kr, err := c.askAt(ctx, &apiVersionsRequest{req}, c.cfg.ConnectTimeout)
	if err != nil {
		return err
	}
	resp := kr.(*apiVersionsResponse)
	if resp.ErrorCode != 0 {
		return answerError(c.address, "ApiVersions", Code(resp.ErrorCode), "")
	}
	c.versions = tableFrom(resp.ApiKeys)
	c.aclRanges = aclRangesOf(resp.ApiVersionsResponse)
	return nil
}

// apiVersionsRequest decodes an UNSUPPORTED_VERSION answer, which comes in version 0 (KIP-511).
type apiVersionsRequest struct{ *kmsg.ApiVersionsRequest }

func (r *apiVersionsRequest) ResponseKind() kmsg.Response {
	return &apiVersionsResponse{r.ApiVersionsRequest.ResponseKind().(*kmsg.ApiVersionsResponse)}
}

type apiVersionsResponse struct{ *kmsg.ApiVersionsResponse }

// ReadFrom reads version 0 if the answer begins with UNSUPPORTED_VERSION.
func (r *apiVersionsResponse) ReadFrom(b []byte) error {
	if len(b) >= 2 && b[0] == 0 && b[1] == byte(CodeUnsupportedVersion) {
		r.SetVersion(0)
	}
	return r.ApiVersionsResponse.ReadFrom(b)
}

// logIn does SASL over Kafka frames (KIP-43, KIP-152).
func (c *conn) logIn(ctx context.Context) error {
	s := c.cfg.SASL
	hs := kmsg.NewPtrSASLHandshakeRequest()
	hs.Mechanism = s.Mechanism
	kr, err := c.ask(ctx, hs)
	if err != nil {
		return c.saslClosed(err)
	}
	if resp := kr.(*kmsg.SASLHandshakeResponse); resp.ErrorCode != 0 {
		sentence := fmt.Sprintf("the broker doesn't offer %s; it offers %s (%s)", s.Mechanism, strings.Join(resp.SupportedMechanisms, ", "), s.OtherAdvice)
		return &Error{Kind: ErrAuth, Broker: c.address, Op: "SASL handshake", Sentence: sentence, Code: Code(resp.ErrorCode)}
	}
	c.mechanisms = kr.(*kmsg.SASLHandshakeResponse).SupportedMechanisms
	session, message, err := s.Client.Authenticate(ctx, c.address)
	for done := false; err == nil && (!done || len(message) > 0); {
		reply, stepErr := c.saslStep(ctx, message)
		if stepErr != nil || done {
			return stepErr
		}
		done, message, err = session.Challenge(reply)
	}
	if err != nil {
		return &Error{Kind: ErrAuth, Broker: c.address, Op: s.Mechanism, Sentence: "authentication failed", Cause: err}
	}
	return nil
}

// saslStep sends one SASL message and gives the broker's.
func (c *conn) saslStep(ctx context.Context, message []byte) ([]byte, error) {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.SASLAuthBytes = message
	kr, err := c.ask(ctx, req)
	if err != nil {
		return nil, c.saslClosed(err)
	}
	resp := kr.(*kmsg.SASLAuthenticateResponse)
	if resp.ErrorCode != 0 {
		sentence := fmt.Sprintf("user %q failed %s authentication", cmp.Or(c.cfg.SASL.User(), "unknown"), c.cfg.SASL.Mechanism)
		if resp.ErrorMessage != nil && *resp.ErrorMessage != "" {
			sentence += ": " + *resp.ErrorMessage
		}
		sentence += " (" + c.cfg.SASL.Advice + ")"
		return nil, &Error{Kind: ErrAuth, Broker: c.address, Op: "SASL", Sentence: sentence, Code: Code(resp.ErrorCode)}
	}
	if ms := resp.SessionLifetimeMillis; ms > 0 {
		// A new connection is made before the log-in ends (KIP-368), instead of logging in again on this one.
		lifetime := time.Duration(min(ms, 1<<40)) * time.Millisecond
		c.mu.Lock()
		c.expiresAt = time.Now().Add(lifetime / 10 * 8)
		c.mu.Unlock()
	}
	return resp.SASLAuthBytes, nil
}

// saslClosed says what a connection closed during the log-in most likely means.
func (c *conn) saslClosed(err error) error {
	if !errors.Is(err, ErrUnreachable) {
		return err
	}
	sentence := fmt.Sprintf("the broker closed the connection while authenticating user %q; %s, and that the port uses SASL", cmp.Or(c.cfg.SASL.User(), "unknown"), c.cfg.SASL.Advice)
	return &Error{Kind: ErrAuth, Broker: c.address, Op: "SASL", Sentence: sentence, Cause: err}
}
