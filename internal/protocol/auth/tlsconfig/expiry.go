package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"maps"
	"slices"
	"time"
)

// serverMemory is how long a handshake says something about a server, which may renew its certificate meanwhile.
const serverMemory = 10 * time.Minute

type serverExpiry struct {
	first  *x509.Certificate
	seenAt time.Time
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// noteServer remembers the certificate with which the longest-lived of a server's chains ends.
func (c *Config) noteServer(address string, chains [][]*x509.Certificate) {
	var ends []*x509.Certificate
	for _, chain := range chains {
		ends = append(ends, slices.MinFunc(chain, byExpiry))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.servers == nil {
		c.servers = map[string]serverExpiry{}
	}
	maps.DeleteFunc(c.servers, func(_ string, s serverExpiry) bool { return time.Since(s.seenAt) > serverMemory })
	c.servers[address] = serverExpiry{first: slices.MaxFunc(ends, byExpiry), seenAt: time.Now()}
}

// FirstToExpire returns the certificate whose end is the first to break connections, or nil if there is none. It covers
// the key store's chains, their CAs in the trust store, and the servers of recent handshakes. If verifiesClients
// is set, it also covers every trusted CA that is still valid. Problems names the others.
func (c *Config) FirstToExpire(verifiesClients bool) *x509.Certificate {
	m := c.current()
	var needed []*x509.Certificate
	for _, pair := range m.pairs {
		needed = append(needed, m.chainOf(pair)...)
	}
	if verifiesClients && len(m.authorities) > 0 {
		needed = append(needed, slices.MaxFunc(m.authorities, byExpiry))
		for _, ca := range m.authorities {
			if time.Now().Before(ca.NotAfter) {
				needed = append(needed, m.newestAuthority(ca.RawSubject, ca.SubjectKeyId))
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, address := range slices.Sorted(maps.Keys(c.servers)) {
		needed = append(needed, c.servers[address].first)
	}
	if len(needed) == 0 {
		return nil
	}
	return slices.MinFunc(needed, byExpiry)
}

// chainOf returns a key's certificates up to the first trusted one. A root in the key store does not count, because
// peers use their own copy.
func (m material) chainOf(pair tls.Certificate) (chain []*x509.Certificate) {
	for i, der := range pair.Certificate {
		cert, err := x509.ParseCertificate(der)
		if err != nil || i > 0 && bytes.Equal(cert.RawIssuer, cert.RawSubject) {
			break
		}
		chain = append(chain, cert)
		if ca := m.newestAuthority(cert.RawIssuer, cert.AuthorityKeyId); ca != nil {
			return append(chain, ca)
		}
	}
	return chain
}

// newestAuthority returns the latest renewal of a trusted CA, or nil. An empty keyID matches any key.
func (m material) newestAuthority(subject, keyID []byte) (newest *x509.Certificate) {
	for _, ca := range m.authorities {
		same := bytes.Equal(ca.RawSubject, subject) && (len(keyID) == 0 || bytes.Equal(ca.SubjectKeyId, keyID))
		if same && (newest == nil || ca.NotAfter.After(newest.NotAfter)) {
			newest = ca
		}
	}
	return newest
}

// Covers reports whether the key store has a certificate for a host.
func (c *Config) Covers(host string) bool {
	return slices.ContainsFunc(c.current().pairs, func(pair tls.Certificate) bool { return verifyHost(*pair.Leaf, host) == nil })
}

// VerifiesHosts reports whether a client requires a server's certificate to have its name.
func (c *Config) VerifiesHosts() bool { return !c.anyHost }
