//go:build kafka

package life

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/cluster"
)

const (
	year      = 365 * 24 * time.Hour
	mechanism = "SCRAM-SHA-512"
	login     = `org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="secret";`
)

// security has the CAs of Kafka and of the standby. Clients trust all of them.
type security struct {
	t                *testing.T
	kafka, old, next *authtest.Identity
	// trustFile and clientFile are for commands, and for the mirror.
	trustFile, clientFile, tokenFile string
}

func newSecurity(t *testing.T) *security {
	lasting := func(name string) *authtest.Identity {
		return authtest.NewCAWith(t, func(c *x509.Certificate) { c.Subject.CommonName, c.NotAfter = name, time.Now().Add(year) })
	}
	s := &security{t: t, kafka: lasting("kafka"), old: lasting("old"), next: lasting("next")}
	s.trustFile = authtest.File(t, s.allCAs())
	s.tokenFile = authtest.File(t, "0123456789abcdef0123456789abcdef\n")
	s.clientFile = authtest.File(t, fmt.Sprintf(
		"security.protocol=SASL_SSL\nsasl.mechanism=%s\nsasl.jaas.config=%s\nssl.truststore.location=%s\n", mechanism, login, s.trustFile))
	return s
}

func (s *security) allCAs() string { return s.kafka.CertPEM() + s.old.CertPEM() + s.next.CertPEM() }

func (s *security) tls() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.allCAs()))
	return &tls.Config{RootCAs: roots}
}

func (s *security) client(more ...kgo.Opt) []kgo.Opt {
	return append(more, kgo.DialTLSConfig(s.tls()), kgo.SASL(scram.Auth{User: "admin", Pass: "secret"}.AsSha512Mechanism()))
}

func (s *security) kafkaOptions() cluster.Options {
	return cluster.Options{
		Listener: "SASL_SSL", Authorizer: true, FormatArgs: []string{"--add-scram", mechanism + "=[name=admin,password=secret]"},
		Props: map[string]string{
			"ssl.keystore.location": s.kafka.Issue("broker", year, "127.0.0.1").JKS(), "sasl.enabled.mechanisms": mechanism,
			"ssl.keystore.password": authtest.StorePassword, "ssl.key.password": authtest.KeyPassword,
			"listener.name.client.scram-sha-512.sasl.jaas.config": login,
		},
	}
}

// secure gives a node the settings of the production page, and a certificate of the CA.
func (s *security) secure(n *node, ca *authtest.Identity) {
	for _, prefix := range []string{"", "http.", "metadata."} {
		n.settings[prefix+"ssl.keystore.location"] = n.file("node.pem")
		n.settings[prefix+"ssl.truststore.location"] = n.file("ca.pem")
	}
	maps.Copy(n.settings, map[string]string{
		"sasl.enabled.mechanisms": mechanism, "sasl.mechanism.inter.broker.protocol": mechanism, "sasl.jaas.config": login,
		"authorizer": "acl", "super.users": "User:admin", "http.token.file": s.tokenFile,
	})
	n.HTTPClient = &http.Client{Transport: overTLS{&http.Transport{TLSClientConfig: s.tls(), DisableKeepAlives: true}}}
	n.install("ca.pem", ca.CertPEM())
	s.move(n, n.settings["metadata.host"], ca)
}

// move gives a node a host, and a certificate for it.
func (s *security) move(n *node, host string, ca *authtest.Identity) {
	n.moveTo(host, "SASL_SSL")
	n.renew(ca)
	n.Env = []string{
		"TIDEMARK_API=https://" + n.HTTP, "TIDEMARK_CA_FILE=" + s.trustFile, "TIDEMARK_TOKEN_FILE=" + s.tokenFile,
		"TIDEMARK_COMMAND_CONFIG=" + s.clientFile,
	}
}

func (n *node) renew(ca *authtest.Identity) {
	own := ca.Issue(fmt.Sprint("node-", n.id), year, n.settings["metadata.host"])
	n.install("node.pem", own.CertPEM()+own.KeyPEM())
}

// overTLS sends the fixture's probes to an admin API that uses TLS.
type overTLS struct{ http.RoundTripper }

func (o overTLS) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme = "https"
	return o.RoundTripper.RoundTrip(r)
}
