// Package tlsconfig turns Kafka's ssl.* settings into TLS configurations for clients and
// listeners. It recognizes JKS, PKCS12 and PEM by content, and reloads stores that change.
package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"tidemark/internal/base/properties"
)

// Config holds validated settings and the current contents of their stores. It is safe for concurrent use.
type Config struct {
	// Warnings describe problems that do not prevent a start.
	Warnings []string
	// AlwaysPresent sends a client's only certificate even if the server does not name its
	// issuer, as when brokers trust each other's own certificates. Set it before the first connection.
	AlwaysPresent bool

	props map[string]string
	limits
	anyHost bool

	mu      sync.Mutex // guards the following
	log     *slog.Logger
	stamp   string
	loaded  material
	servers map[string]serverExpiry // by host
}

// NewClient reads a client's settings. The error joins a properties.KeyError for each problem.
func NewClient(props map[string]string) (*Config, error) { return newConfig(props, false) }

// NewServer reads a listener's settings, which must include a key.
func NewServer(props map[string]string) (*Config, error) {
	c, err := newConfig(props, true)
	if err != nil {
		return nil, err
	}
	if len(c.loaded.pairs) == 0 {
		return nil, properties.Errorf(keystoreKey, "must name a store with a private key")
	}
	return c, nil
}

func newConfig(props map[string]string, server bool) (*Config, error) {
	c := &Config{props: props, log: slog.New(slog.DiscardHandler), stamp: stampOf(props)}
	var err error
	c.loaded, err = load(props)
	err = errors.Join(err, c.limitProtocols(server))
	for _, key := range []string{"ssl.keystore.type", "ssl.truststore.type"} {
		if !slices.Contains([]string{"", "JKS", "PKCS12", "PEM"}, strings.ToUpper(props[key])) {
			err = errors.Join(err, properties.Errorf(key, "%q is not supported; use JKS, PKCS12 or PEM", props[key]))
		}
	}
	const key = "ssl.endpoint.identification.algorithm"
	algorithm, set := props[key]
	if c.anyHost = set && algorithm == ""; algorithm != "" && !strings.EqualFold(algorithm, "https") {
		err = errors.Join(err, properties.Errorf(key, "%q is not supported; use https, or leave it empty to accept any host name", algorithm))
	}
	if err != nil {
		return nil, err
	}
	return c, nil
}

// SetLogger chooses where reloads are reported.
func (c *Config) SetLogger(log *slog.Logger) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = log
}

// current reloads the stores if a file has changed. A rotation may replace several files,
// so the previous contents stay in use until all are valid.
func (c *Config) current() material {
	c.mu.Lock()
	defer c.mu.Unlock()
	stamp := stampOf(c.props)
	if stamp == c.stamp {
		return c.loaded
	}
	next, err := load(c.props)
	if err == nil && len(next.pairs) == 0 && len(c.loaded.pairs) > 0 {
		err = errors.New("the key store has no private key")
	}
	if c.stamp = stamp; err != nil {
		c.log.Warn("cannot load the new certificate; keeping the old one", "error", err)
		return c.loaded
	}
	c.log.Info("certificate reloaded", "file", c.props[keystoreKey], "truststore", c.props[truststoreKey])
	c.loaded = next
	return next
}

// HasCertificate reports whether there is a certificate to present.
func (c *Config) HasCertificate() bool { return len(c.current().pairs) > 0 }

// Expired returns an error if a certificate in the key store has expired. Kafka's TLS alert does not say so.
func (c *Config) Expired() error {
	for _, pair := range c.current().pairs {
		if end := pair.Leaf.NotAfter; time.Now().After(end) {
			return fmt.Errorf("the certificate in the key store expired at %s", end.UTC().Format(time.RFC3339))
		}
	}
	return nil
}

// Client returns the configuration for one connection to host.
func (c *Config) Client(host string) *tls.Config { return c.ClientAt(host, "") }

// ClientAt is Client for a host that can have a server with its own certificate on each port.
func (c *Config) ClientAt(host, port string) *tls.Config {
	m := c.current()
	t := c.config(func(s tls.ConnectionState) error {
		options := x509.VerifyOptions{Roots: m.trusted, Intermediates: x509.NewCertPool()}
		for _, cert := range s.PeerCertificates[1:] { // never empty on a client
			options.Intermediates.AddCert(cert)
		}
		chains, err := s.PeerCertificates[0].Verify(options)
		if err != nil {
			return err
		}
		c.noteServer(host+":"+port, chains)
		if c.anyHost {
			return nil
		}
		return verifyHost(*s.PeerCertificates[0], host)
	})
	t.InsecureSkipVerify = true // the function above verifies the chain and the name
	t.ServerName, t.Certificates = host, m.pairs
	if c.AlwaysPresent && len(m.pairs) == 1 {
		t.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &m.pairs[0], nil }
	}
	return t
}

// verifyHost falls back to the common name of a certificate without DNS names, as Java does.
func verifyHost(leaf x509.Certificate, host string) error {
	if len(leaf.DNSNames) == 0 && net.ParseIP(host) == nil && leaf.Subject.CommonName != "" {
		leaf.DNSNames = []string{leaf.Subject.CommonName}
	}
	return leaf.VerifyHostname(host)
}

// Server returns a listener's configuration. clientAuth is a value of ssl.client.auth.
// admit, if not nil, can reject a verified client certificate.
func (c *Config) Server(clientAuth string, admit func(*x509.Certificate) error) *tls.Config {
	mode := map[string]tls.ClientAuthType{"required": tls.RequireAndVerifyClientCert, "requested": tls.VerifyClientCertIfGiven}[clientAuth]
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		t := c.config(func(s tls.ConnectionState) error {
			if admit == nil || len(s.PeerCertificates) == 0 {
				return nil
			}
			return admit(s.PeerCertificates[0])
		})
		m := c.current()
		t.Certificates, t.ClientCAs, t.ClientAuth = m.pairs, m.trusted, mode
		return t, nil
	}}
}
