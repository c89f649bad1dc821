package tlsconfig

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"tidemark/internal/testkit/authtest"
)

func settings(keys, trust string, more ...string) map[string]string {
	props := map[string]string{keystoreKey: keys, truststoreKey: trust,
		"ssl.keystore.password": authtest.StorePassword, "ssl.truststore.password": authtest.StorePassword, "ssl.key.password": authtest.KeyPassword}
	for _, setting := range more {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}
	return props
}

func mustServer(t *testing.T, props map[string]string) *Config {
	t.Helper()
	c, err := NewServer(props)
	authtest.Check(t, err)
	return c
}

// handshake returns the server's view of a connection, and both sides' errors.
func handshake(t *testing.T, server, client *tls.Config) (tls.ConnectionState, error) {
	ln, err := tls.Listen("tcp", "127.0.0.1:0", server)
	authtest.Check(t, err)
	defer ln.Close()
	out, err := net.Dial("tcp", ln.Addr().String())
	authtest.Check(t, err)
	defer out.Close()
	in, err := ln.Accept()
	authtest.Check(t, err)
	defer in.Close()
	done := make(chan error, 1)
	go func() { done <- tls.Client(out, client).Handshake() }()
	err = in.(*tls.Conn).Handshake()
	return in.(*tls.Conn).ConnectionState(), errors.Join(err, <-done)
}

func TestStoreFormats(t *testing.T) {
	t.Chdir("testdata")
	for keys, trust := range map[string]string{"key.jks": "trust.jks", "key.p12": "trust.p12", "legacy.p12": "key.jks", "both.p12": "both.p12",
		"pbes1.pem": "ca.pem", "pbes2.pem": "key.p12", "traditional.pem": "ca.pem"} {
		t.Run(keys, func(t *testing.T) {
			c := mustServer(t, settings(keys, trust, "ssl.keystore.type=JKS"))
			c.AlwaysPresent = true
			_, err := handshake(t, c.Server("required", nil), c.Client("localhost"))
			authtest.Check(t, err)
			if _, err := NewServer(settings(keys, trust, "ssl.key.password=x", "ssl.keystore.password=x")); !strings.Contains(fmt.Sprint(err), "password is wrong") {
				t.Errorf("wrong password: %v", err)
			}
			data, _ := os.ReadFile(keys)
			for n := 0; n < len(data)-30; n += 97 {
				if _, err := keyPairs(data[:n], nil, authtest.StorePassword, authtest.KeyPassword); err == nil {
					t.Errorf("accepted the first %d bytes", n)
				}
			}
		})
	}
	data, _ := os.ReadFile("pbes1.pem")
	for _, space := range []string{"", " "} {
		inline := strings.ReplaceAll(string(data), "\n", space)
		mustServer(t, settings("", "trust.jks", "ssl.truststore.password=", "ssl.keystore.key="+inline, "ssl.keystore.certificate.chain="+inline))
	}
	for file, want := range map[string]int{"key.jks": 1, "key.p12": 1, "both.p12": 2} {
		data, _ := os.ReadFile(file)
		if certs, err := trustedCertificates(data, authtest.StorePassword); len(certs) != want {
			t.Errorf("%s: %d trusted certificates, %v; a key's issuer needs an entry of its own", file, len(certs), err)
		}
	}
}

func TestLimits(t *testing.T) {
	t.Chdir("testdata")
	const aes256 = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
	for _, tc := range []struct{ server, client, host, want string }{
		{"ssl.enabled.protocols=TLSv1.3", "ssl.protocol=TLSv1.2", "localhost", "unsupported versions"},
		{"ssl.enabled.protocols=TLSv1.2,TLSv1", "", "localhost", "<nil> TLS 1.2"},
		{"ssl.cipher.suites=TLS_AES_256_GCM_SHA384," + aes256, "", "localhost", "<nil> TLS 1.2 " + aes256},
		{"", "ssl.cipher.suites=TLS_AES_256_GCM_SHA384", "localhost", "not in ssl.cipher.suites"},
		{"", "", "other", "valid for localhost, not other"},
		{"", "ssl.endpoint.identification.algorithm=", "other", "<nil> TLS 1.3"},
	} {
		client, err := NewClient(settings("", "ca.pem", tc.client))
		authtest.Check(t, err)
		s, err := handshake(t, mustServer(t, settings("key.jks", "", tc.server)).Server("none", nil), client.Client(tc.host))
		if got := fmt.Sprintln(err, tls.VersionName(s.Version), tls.CipherSuiteName(s.CipherSuite)); !strings.Contains(got, tc.want) {
			t.Errorf("%+v: %s", tc, got)
		}
	}
	c := mustServer(t, settings("key.jks", "ca.pem"))
	if _, err := handshake(t, c.Server("requested", func(*x509.Certificate) error { return os.ErrPermission }), c.Client("localhost")); !errors.Is(err, os.ErrPermission) {
		t.Errorf("a certificate that is not admitted: %v", err)
	}
}

func TestRotation(t *testing.T) {
	first, second := authtest.NewCA(t), authtest.NewCA(t)
	keys, trust := first.Issue("old", time.Hour, "localhost").JKS(), first.JKS()
	c := mustServer(t, settings(keys, trust))
	server := c.Server("required", nil)
	presents := func(want string) {
		t.Helper()
		if s, err := handshake(t, server, c.Client("localhost")); err != nil || s.PeerCertificates[0].Subject.CommonName != want {
			t.Fatalf("want the %s certificate: %v", want, err)
		}
	}
	authtest.Check(t, os.Truncate(keys, 10))
	presents("old")
	authtest.Check(t, errors.Join(os.Rename(second.Issue("new", time.Hour, "localhost").JKS(), keys), os.Rename(second.JKS(), trust)))
	presents("new")
}
