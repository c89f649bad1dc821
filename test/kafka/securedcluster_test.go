//go:build kafka

package kafka_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// TestSecuredCluster replicates among three nodes over each kind of listener, and then connects
// kcat and a mirror's client to it with one librdkafka file.
func TestSecuredCluster(t *testing.T) {
	site := newSecuredSite(t)
	props, app := site.brokerProps(), site.ca.Issue("app", time.Hour)
	props["listener.security.protocol.map"] += ",PLAINTEXT:PLAINTEXT"
	trust, password := "\nssl.ca.location="+authtest.File(t, site.ca.CertPEM()), "\nsasl.username=kafka\nsasl.password=kafka-secret"
	site.kdc.Run("kinit", "-k", "-t", site.kdc.Keytab("app"), "app")
	for _, tc := range []struct{ listener, mechanism, librdkafka string }{
		{"MTLS", "PLAIN", "ssl\nssl.certificate.location=" + authtest.File(t, app.CertPEM()) + "\nssl.key.location=" + authtest.File(t, app.KeyPEM()) + trust},
		{"SCRAM", "SCRAM-SHA-512", "sasl_ssl" + trust + password},
		{"PLAIN", "PLAIN", "sasl_plaintext" + password},
		{"KERBEROS", "GSSAPI", "sasl_plaintext\nsasl.kerberos.principal=app\nsasl.kerberos.min.time.before.relogin=0"},
		{"OAUTH", "OAUTHBEARER", "sasl_ssl\nsasl.oauthbearer.method=oidc\nsasl.oauthbearer.client.id=app\nsasl.oauthbearer.client.secret=app-secret\n" +
			"sasl.oauthbearer.token.endpoint.url=" + site.issuer.URL + "/token" + trust},
	} {
		t.Run(tc.listener, func(t *testing.T) {
			props["listeners"] = "PLAINTEXT://127.0.0.1:0," + tc.listener + "://localhost:0"
			props["inter.broker.listener.name"], props["sasl.mechanism.inter.broker.protocol"] = tc.listener, tc.mechanism
			var options []harness.Option
			for key, value := range props {
				options = append(options, harness.WithSetting(key, value))
			}
			c := harness.StartCluster(t, 3, options...)
			c.CreateTopic(t, "orders", []types.BrokerID{1, 2, 3}, map[string]string{"min.insync.replicas": "3"})
			c.AwaitISR(t, "orders", 1, 2, 3)
			c.ProduceAll(t, "orders", kgo.AllISRAcks(), harness.Values("v", 5)...)
			c.AwaitEqual(t, "orders", 1, 2, 3)

			address := fmt.Sprint("localhost:", c.Nodes[1].Endpoints()[1].Port)
			file := authtest.File(t, "sasl.mechanisms="+tc.mechanism+"\nsecurity.protocol="+tc.librdkafka+"\n")
			must.NoError(t, connectWith(t, file, address))
			if tc.listener == "OAUTH" {
				return // Debian builds librdkafka without OIDC
			}
			if out, err := exec.Command("kcat", "-F", file, "-b", address, "-L", "-m", "20").CombinedOutput(); err != nil || !strings.Contains(string(out), "3 brokers") {
				t.Errorf("kcat: %v\n%.1500s", err, out)
			}
		})
	}
}
