package tlsconfig

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

var (
	errFormat      = errors.New("not a JKS, PKCS12 or PEM file; convert other stores with keytool -importkeystore -deststoretype PKCS12")
	errKeyPassword = errors.New("cannot decrypt the private key: ssl.key.password is wrong or missing")
)

func isJKS(data []byte) bool { return bytes.HasPrefix(data, []byte("\xfe\xed\xfe\xed")) }

// isDER recognizes an ASN.1 sequence with a long-form length.
func isDER(data []byte) bool { return len(data) > 1 && data[0] == 0x30 && data[1] >= 0x80 }

// trustedCertificates reads a trust store.
func trustedCertificates(data []byte, password string) ([]*x509.Certificate, error) {
	switch {
	case isJKS(data):
		return jksTrusted(data, password)
	case isDER(data):
		if certs, err := x509.ParseCertificates(data); err == nil {
			return certs, nil
		}
		return pkcs12Trusted(data, password)
	}
	blocks, err := pemBlocks(data)
	return pemCertificates(blocks), err
}

// keyPairs reads a key store. separateKey, if not nil, is the PEM key of a PEM chain.
func keyPairs(data, separateKey []byte, storePassword, keyPassword string) ([]tls.Certificate, error) {
	switch {
	case isJKS(data):
		return jksKeyPairs(data, storePassword, cmp.Or(keyPassword, storePassword))
	case isDER(data):
		key, first, others, err := pkcs12.DecodeChain(data, storePassword)
		if err != nil {
			return nil, pkcs12Error(err)
		}
		chain, _ := splitChain(key, append([]*x509.Certificate{first}, others...))
		return keyPair(key, chain)
	}
	return pemKeyPair(data, separateKey, keyPassword)
}

func keyPair(key any, chain []*x509.Certificate) ([]tls.Certificate, error) {
	if len(chain) == 0 || !matches(key, chain[0]) {
		return nil, errors.New("the private key does not match the certificate")
	}
	pair := tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, c := range chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	return []tls.Certificate{pair}, nil
}

func matches(key any, c *x509.Certificate) bool {
	signer, isSigner := key.(crypto.Signer)
	public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	return isSigner && ok && public.Equal(signer.Public())
}

// splitChain separates a key's chain, leaf first, from a PKCS12 store's other certificates.
func splitChain(key any, certs []*x509.Certificate) (chain, others []*x509.Certificate) {
	others = slices.Clone(certs)
	for i := slices.IndexFunc(others, func(c *x509.Certificate) bool { return matches(key, c) }); i >= 0; {
		last := others[i]
		chain, others = append(chain, last), slices.Delete(others, i, i+1)
		if bytes.Equal(last.RawIssuer, last.RawSubject) {
			break
		}
		i = slices.IndexFunc(others, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, last.RawIssuer) })
	}
	return chain, others
}

func pkcs12Error(err error) error {
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return errors.New("the PKCS12 store's password is wrong or missing")
	}
	return fmt.Errorf("cannot read the PKCS12 store: %w", err)
}

// trustedEntryOID is the attribute with which keytool marks a trusted certificate.
const trustedEntryOID = "2.16.840.1.113894.746875.1.1"

func pkcs12Trusted(data []byte, password string) ([]*x509.Certificate, error) {
	certs, err := pkcs12.DecodeTrustStore(data, password)
	if err == nil {
		return certs, nil
	}
	if certs, err := pkcs12.DecodeTrustStore(data, ""); err == nil {
		return certs, nil // unprotected, like the cacerts of Java 18 and later
	}
	key, first, rest, keyErr := pkcs12.DecodeChain(data, password)
	if keyErr != nil {
		return nil, pkcs12Error(err)
	}
	// In a store that also has a key, Java trusts the key's own certificate and the trusted
	// entries, but not the key's issuers. The library reveals trusted entries only by this error.
	chain, others := splitChain(key, append([]*x509.Certificate{first}, rest...))
	//lint:ignore SA1019 only the error is used
	if _, err := pkcs12.ToPEM(data, password); err == nil || !strings.Contains(err.Error(), trustedEntryOID) {
		others = nil
	} else if len(others) == 0 {
		others = chain[len(chain)-1:]
	}
	return slices.Concat(chain[:min(1, len(chain))], others), nil
}

// jksPassword encodes a password for the library, which widens each byte to a Java char.
func jksPassword(password string) (latin1 []byte) {
	for _, r := range password {
		latin1 = append(latin1, byte(r))
	}
	return latin1
}

func openJKS(data []byte, password string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	file := bytes.NewReader(data)
	err := store.Load(file, jksPassword(password))
	switch {
	case err == nil:
		return store, nil
	case !strings.Contains(err.Error(), "invalid digest"):
		return store, fmt.Errorf("the JKS store is damaged: %w", err)
	case password != "":
		return store, errors.New("the JKS store's password is wrong")
	}
	// Without a password Java skips the integrity check. The library cannot, so it gets the digest of an empty password.
	entries := data[:len(data)-file.Len()-sha1.Size]
	digest := sha1.Sum(slices.Concat([]byte("Mighty Aphrodite"), entries))
	return store, store.Load(bytes.NewReader(slices.Concat(entries, digest[:])), nil)
}

func jksTrusted(data []byte, password string) (certs []*x509.Certificate, err error) {
	store, err := openJKS(data, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		entry, _ := store.GetTrustedCertificateEntry(alias)
		if chain, _ := store.GetPrivateKeyEntryCertificateChain(alias); len(chain) > 0 {
			entry.Certificate = chain[0]
		}
		// Copies of cacerts contain old roots that Go cannot parse, and so could never verify with.
		if c, err := x509.ParseCertificate(entry.Certificate.Content); err == nil {
			certs = append(certs, c)
		}
	}
	return certs, nil
}

func jksKeyPairs(data []byte, storePassword, keyPassword string) (pairs []tls.Certificate, err error) {
	store, err := openJKS(data, storePassword)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		entry, err := store.GetPrivateKeyEntry(alias, jksPassword(keyPassword))
		if err != nil {
			return nil, errKeyPassword
		}
		key, err := parseKey(entry.PrivateKey)
		if err != nil {
			return nil, err
		}
		var der []byte
		for _, c := range entry.CertificateChain {
			der = append(der, c.Content...)
		}
		chain, err := x509.ParseCertificates(der)
		if err != nil {
			return nil, err
		}
		pair, err := keyPair(key, chain)
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, pair...)
	}
	return pairs, nil
}
