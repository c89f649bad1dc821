package e2e

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/harness"
)

// Java accepts client certificates under an expired or SHA-1 authority, and Go does not.
func TestRejectedAuthoritiesAreNamed(t *testing.T) {
	t.Parallel()
	expired := authtest.NewCAWith(t, func(c *x509.Certificate) { c.Subject.CommonName, c.NotAfter = "old root", time.Now().Add(-time.Hour) })
	sha1 := authtest.NewCAWith(t, func(c *x509.Certificate) {
		c.Subject.CommonName, c.SignatureAlgorithm = "weak root", x509.ECDSAWithSHA1
	})
	good := authtest.NewCA(t)
	own := good.Issue("node", time.Hour, "localhost")
	trust := authtest.File(t, good.CertPEM()+expired.CertPEM()+sha1.CertPEM())
	n := newBinaryNode(t)
	n.Args = []string{"standby", "--data-dir", n.Dir, "--http", n.HTTP, "--source", harness.StartBroker(t).Addr}
	n.Set("listeners=PLAINTEXT://"+n.Addr+",SSL://"+ports.Address(t), "ssl.client.auth=required",
		"ssl.keystore.location="+authtest.File(t, own.CertPEM()+own.KeyPEM()), "ssl.truststore.location="+trust).StartReady()
	check := func() string {
		_, out, _ := n.Command("mirror", "check", "standby")
		return strings.Join(strings.Fields(out), " ")
	}
	harness.Eventually(t, "the check names both authorities", func() bool {
		out := check()
		return strings.Contains(out, `expired certificates ("CN=old root")`) && strings.Contains(out, `SHA-1 ("CN=weak root")`)
	})
	if log := n.Output(); !strings.Contains(log, "old root") || !strings.Contains(log, "weak root") || strings.Contains(log, "test CA") {
		t.Errorf("the log must name just the two authorities:\n%s", log)
	}
	writeFile(t, trust, good.CertPEM())
	if out := check(); !strings.Contains(out, "listeners") || strings.Contains(out, "the trust store has") {
		t.Errorf("after the trust store was replaced: %s", out)
	}
}
