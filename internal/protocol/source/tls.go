package source

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"tidemark/internal/protocol/auth/tlsconfig"
)

// handshakeTLS turns a TCP connection into a TLS one.
func handshakeTLS(ctx context.Context, nc net.Conn, t *tlsconfig.Config, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address)
	tc := tls.Client(nc, t.ClientAt(host, port))
	if err := tc.HandshakeContext(ctx); err != nil {
		return nil, tlsError(ctx, address, host, err)
	}
	return tc, nil
}

// tlsError says in the operator's words why a handshake failed.
func tlsError(ctx context.Context, address, host string, err error) error {
	e := &Error{Kind: ErrTLS, Broker: address, Op: "TLS handshake", Cause: err}
	var name x509.HostnameError
	var unknown x509.UnknownAuthorityError
	var invalid x509.CertificateInvalidError
	var record tls.RecordHeaderError
	switch {
	case errors.As(err, &name):
		e.Sentence = fmt.Sprintf("the broker's certificate is for %s, not for %q; connect with a name that it lists, or set ssl.endpoint.identification.algorithm to empty",
			certificateNames(name.Certificate), host)
		e.Cause = nil
	case errors.As(err, &unknown):
		e.Sentence = "the broker's certificate is signed by an untrusted authority; add it to ssl.truststore.location"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		e.Sentence = "the broker's certificate or its authority has expired, or is not valid yet; renew it at that broker"
	case errors.As(err, &invalid):
		e.Sentence = "the broker's certificate is not valid"
	case errors.As(err, &record):
		e.Sentence = "the broker does not use TLS on this port; check security.protocol and the port"
		e.Cause = nil
	case isAlert(err):
		return alertError(address, err)
	case errors.Is(err, io.EOF):
		e.Sentence = "the broker closed the connection; check that the port uses TLS"
		e.Cause, e.dropped = nil, true
	case ctx.Err() != nil:
		e.Kind, e.Sentence = ErrTimeout, "no response in time; check that the port uses TLS"
	default:
		if _, ok := errors.AsType[*net.OpError](err); ok && !strings.Contains(err.Error(), "tls:") {
			return ioError(address, "TLS handshake", err)
		}
		e.dropped = true
		e.Sentence = "failed (check that the port uses TLS, and whether it requires a client certificate)"
	}
	return e
}

// isAlert reports whether the broker answered with a TLS alert. With TLS 1.3 the
// refusal of a client certificate comes only after the handshake.
func isAlert(err error) bool { return strings.Contains(err.Error(), "remote error: tls:") }

func alertError(address string, err error) error {
	return &Error{Kind: ErrTLS, Broker: address, Op: "TLS", Cause: err,
		Sentence: "the broker rejected the connection; if it requires client certificates, ssl.keystore.location must have an unexpired one from a CA that it trusts"}
}

func certificateNames(c *x509.Certificate) string {
	names := append([]string(nil), c.DNSNames...)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	if len(names) == 0 {
		return fmt.Sprintf("subject %q without alternative names", c.Subject.CommonName)
	}
	return strings.Join(names, ", ")
}
