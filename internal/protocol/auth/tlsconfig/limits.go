package tlsconfig

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/base/properties"
)

// limits are the protocol versions and cipher suites that connections may use.
type limits struct {
	tls12, tls13 bool
	suites       []uint16 // nil for Go's defaults
}

func (c *Config) limitProtocols(server bool) error {
	const key = "ssl.enabled.protocols"
	names := properties.List(c.props[key])
	c.tls12, c.tls13 = len(names) == 0, len(names) == 0
	for _, name := range names {
		switch name {
		case "TLSv1.2":
			c.tls12 = true
		case "TLSv1.3":
			c.tls13 = true
		case "TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello": // disabled in current JDKs too
		default:
			return properties.Errorf(key, "%q is not supported; use TLSv1.2 or TLSv1.3", name)
		}
	}
	if !c.tls12 && !c.tls13 {
		return properties.Errorf(key, "versions before TLSv1.2 are not supported")
	}
	if !server && c.tls12 && strings.EqualFold(c.props["ssl.protocol"], "TLSv1.2") {
		c.tls13 = false
	}
	return c.limitSuites(server)
}

func (c *Config) limitSuites(server bool) error {
	const key = "ssl.cipher.suites"
	names := properties.List(c.props[key])
	if len(names) == 0 {
		return nil
	}
	known := append(tls.CipherSuites(), tls.InsecureCipherSuites()...)
	var versions []uint16
	for _, name := range names {
		i := slices.IndexFunc(known, func(s *tls.CipherSuite) bool { return s.Name == name })
		if i < 0 || strings.Contains(name, "RC4") || strings.Contains(name, "3DES") {
			c.Warnings = append(c.Warnings, fmt.Sprintf("%s: %q is not available", key, name))
			continue
		}
		c.suites, versions = append(c.suites, known[i].ID), append(versions, known[i].SupportedVersions...)
	}
	c.tls12 = c.tls12 && slices.Contains(versions, tls.VersionTLS12)
	c.tls13 = c.tls13 && slices.Contains(versions, tls.VersionTLS13)
	// Go's choice among TLS 1.3 suites cannot be configured, only checked afterwards.
	if server && c.tls13 && !slices.Contains(c.suites, tls.TLS_AES_128_GCM_SHA256) {
		const why = "a listener can use TLSv1.3 only if the list includes TLS_AES_128_GCM_SHA256"
		if !c.tls12 {
			return properties.Errorf(key, why)
		}
		c.tls13, c.Warnings = false, append(c.Warnings, key+": using TLSv1.2: "+why)
	}
	if !c.tls12 && !c.tls13 {
		return properties.Errorf(key, "no listed suite is available for the enabled protocols; use names such as TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384")
	}
	return nil
}

// config enforces the limits, and calls verify at the end of each handshake.
func (l limits) config(verify func(tls.ConnectionState) error) *tls.Config {
	t := &tls.Config{MinVersion: tls.VersionTLS12, MaxVersion: tls.VersionTLS13, CipherSuites: l.suites}
	if !l.tls12 {
		t.MinVersion = tls.VersionTLS13
	}
	if !l.tls13 {
		t.MaxVersion = tls.VersionTLS12
	}
	t.VerifyConnection = func(s tls.ConnectionState) error {
		if l.suites != nil && s.Version == tls.VersionTLS13 && !slices.Contains(l.suites, s.CipherSuite) {
			return fmt.Errorf("the negotiated suite %s is not in ssl.cipher.suites", tls.CipherSuiteName(s.CipherSuite))
		}
		return verify(s)
	}
	return t
}
