//go:build deploy

package deploy_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"net/http"
	"strings"
	"testing"

	"tidemark/test/fixture/must"
)

// forLoopback checks that a self-signed certificate covers the hosts, and adds the addresses that stand in for them.
func forLoopback(t *testing.T, certificate, key string, hosts ...string) string {
	t.Helper()
	pair, err := tls.X509KeyPair([]byte(certificate), []byte(key))
	must.NoError(t, err)
	for _, host := range hosts {
		must.NoError(t, pair.Leaf.VerifyHostname(host))
	}
	for i := range 3 {
		pair.Leaf.IPAddresses = append(pair.Leaf.IPAddresses, net.ParseIP(podIP(i)))
	}
	der, err := x509.CreateCertificate(rand.Reader, pair.Leaf, pair.Leaf, pair.Leaf.PublicKey, pair.PrivateKey)
	must.NoError(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// requireClosedQuorum checks that a node's metadata ports ask for a certificate, and serve nothing without one.
func requireClosedQuorum(t *testing.T, addresses ...string) {
	t.Helper()
	for _, address := range addresses {
		asked := false
		none := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			asked = true
			return &tls.Certificate{}, nil
		}
		config := &tls.Config{InsecureSkipVerify: true, GetClientCertificate: none}
		client := http.Client{Timeout: patience, Transport: &http.Transport{TLSClientConfig: config}}
		for url := range strings.FieldsSeq("http://" + address + " https://" + address) {
			response, err := client.Get(url + "/version")
			if err != nil {
				continue
			}
			response.Body.Close()
			if response.StatusCode == http.StatusOK {
				t.Errorf("%s serves a client without a certificate", url)
			}
		}
		if !asked {
			t.Errorf("%s did not ask for a certificate", address)
		}
	}
}
