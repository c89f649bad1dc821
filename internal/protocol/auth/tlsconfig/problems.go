package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Problems names what in the stores makes this listener reject clients that Kafka accepts, or
// makes clients reject the listener. clientAuth is a value of ssl.client.auth.
func (c *Config) Problems(clientAuth string) (problems []string) {
	m, now := c.current(), time.Now()
	if slices.ContainsFunc(m.pairs, func(pair tls.Certificate) bool { return usesSHA1(pair.Leaf) }) {
		problems = append(problems, "the certificate in the key store is signed with SHA-1, which Tidemark's nodes, mirrors and commands reject; reissue it with SHA-256")
	}
	if clientAuth != "required" && clientAuth != "requested" {
		return problems
	}
	var expired, sha1 []string
	for _, ca := range m.authorities {
		renewed := func(other *x509.Certificate) bool {
			return bytes.Equal(other.RawSubject, ca.RawSubject) && bytes.Equal(other.RawSubjectPublicKeyInfo, ca.RawSubjectPublicKeyInfo) && now.Before(other.NotAfter)
		}
		if now.After(ca.NotAfter) && !slices.ContainsFunc(m.authorities, renewed) {
			expired = append(expired, ca.Subject.String())
		}
		if usesSHA1(ca) {
			sha1 = append(sha1, ca.Subject.String())
		}
	}
	if len(expired) > 0 {
		problems = append(problems, "the trust store has expired certificates ("+someOf(expired)+"): Kafka accepts the client certificates that they signed, and Tidemark rejects them; add the renewed CA")
	}
	if len(sha1) > 0 {
		problems = append(problems, "the trust store has certificates signed with SHA-1 ("+someOf(sha1)+"): client certificates that are also signed with SHA-1 work at Kafka, and Tidemark rejects them; reissue those with SHA-256")
	}
	return problems
}

func usesSHA1(c *x509.Certificate) bool {
	return slices.Contains([]x509.SignatureAlgorithm{x509.SHA1WithRSA, x509.ECDSAWithSHA1, x509.DSAWithSHA1}, c.SignatureAlgorithm)
}

// someOf quotes the first few names.
func someOf(names []string) string {
	var shown []string
	for _, name := range names[:min(len(names), 3)] {
		shown = append(shown, fmt.Sprintf("%.100q", name))
	}
	if more := len(names) - len(shown); more > 0 {
		shown = append(shown, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(shown, ", ")
}
