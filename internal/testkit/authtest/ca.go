// Package authtest provides a certificate authority, an OAuth issuer and a Kerberos KDC for
// tests. The servers listen on loopback and stop with the test.
package authtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

// The passwords of generated stores and of the keys in them.
const (
	StorePassword = "store-secret"
	KeyPassword   = "key-secret"
)

// Check fails the test on an error.
func Check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// File writes a temporary file and returns its path.
func File(t testing.TB, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	Check(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// Identity is a certificate with its key.
type Identity struct {
	Cert *x509.Certificate
	Key  *ecdsa.PrivateKey
	t    testing.TB
}

// NewCA returns a self-signed authority.
func NewCA(t testing.TB) *Identity { return NewCAWith(t, func(*x509.Certificate) {}) }

// NewCAWith returns a self-signed authority whose template the caller has changed.
func NewCAWith(t testing.TB, change func(*x509.Certificate)) *Identity {
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "test CA"}, NotAfter: time.Now().Add(24 * time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	change(template)
	return (&Identity{t: t}).sign(template)
}

// Issue signs a certificate for CN=name,O=Test. With a negative validity it has expired.
func (id *Identity) Issue(name string, validity time.Duration, hosts ...string) *Identity {
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name, Organization: []string{"Test"}}, NotAfter: time.Now().Add(validity)}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return id.sign(template)
}

func (id *Identity) sign(template *x509.Certificate) *Identity {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	Check(id.t, err)
	parent, signer := id.Cert, id.Key
	if parent == nil {
		parent, signer = template, key
	}
	template.NotBefore = time.Now().Add(-24 * time.Hour)
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	Check(id.t, err)
	cert, err := x509.ParseCertificate(der)
	Check(id.t, err)
	return &Identity{cert, key, id.t}
}

func (id *Identity) pkcs8() []byte {
	der, err := x509.MarshalPKCS8PrivateKey(id.Key)
	Check(id.t, err)
	return der
}

// CertPEM returns the certificate.
func (id *Identity) CertPEM() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: id.Cert.Raw}))
}

// KeyPEM returns the unencrypted key.
func (id *Identity) KeyPEM() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: id.pkcs8()}))
}

// JKS returns the path of a trust store for an authority, and of a key store otherwise.
func (id *Identity) JKS() string {
	store, cert := keystore.New(), keystore.Certificate{Type: "X.509", Content: id.Cert.Raw}
	if id.Cert.IsCA {
		Check(id.t, store.SetTrustedCertificateEntry("ca", keystore.TrustedCertificateEntry{Certificate: cert}))
	} else {
		Check(id.t, store.SetPrivateKeyEntry("key", keystore.PrivateKeyEntry{PrivateKey: id.pkcs8(), CertificateChain: []keystore.Certificate{cert}}, []byte(KeyPassword)))
	}
	var out strings.Builder
	Check(id.t, store.Store(&out, []byte(StorePassword)))
	return File(id.t, out.String())
}
