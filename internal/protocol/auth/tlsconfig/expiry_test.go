package tlsconfig

import (
	"testing"
	"time"

	"tidemark/internal/testkit/authtest"
)

func TestEachPortOfAHostHasItsOwnExpiry(t *testing.T) {
	ca := authtest.NewCA(t)
	client := mustServer(t, settings(ca.Issue("client", 2*time.Hour).JKS(), ca.JKS()))
	for _, broker := range []struct {
		port     string
		validity time.Duration
	}{{"9093", time.Minute}, {"9094", time.Hour}} {
		server := mustServer(t, settings(ca.Issue("broker-"+broker.port, broker.validity, "localhost").JKS(), ca.JKS()))
		_, err := handshake(t, server.Server("none", nil), client.ClientAt("localhost", broker.port))
		authtest.Check(t, err)
	}
	if first := client.FirstToExpire(false).Subject.CommonName; first != "broker-9093" {
		t.Errorf("the first certificate to expire is that of %s", first)
	}
}
