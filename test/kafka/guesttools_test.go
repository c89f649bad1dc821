//go:build kafka

package kafka_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
)

// TestGuestTools runs Kafka's tools, Cruise Control's requests and three admin clients on two listeners during a return.
// With one broker, Kafka names the guest as the controller in every second response.
func TestGuestTools(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		ca := authtest.NewCA(t)
		own, trusted := ca.Issue("broker", time.Hour, "127.0.0.1"), authtest.File(t, ca.CertPEM())
		c := startSharedKafka(t, cluster.Options{
			Version: v, Brokers: 1, Authorizer: true, Listener: "SASL_SSL", Users: map[string]string{"admin": "pw"},
			MoreListeners: []string{"MUTUAL://" + ports.Address(t)},
			Props: map[string]string{
				"listener.security.protocol.map": "CLIENT:SASL_SSL,MUTUAL:SSL,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
				"ssl.keystore.type":              "PEM", "ssl.keystore.location": authtest.File(t, own.KeyPEM()+own.CertPEM()),
				"ssl.truststore.type": "PEM", "ssl.truststore.location": trusted, "ssl.client.auth": "required",
			},
		})
		g := newGuestCase(t, c)
		g.diverge([]int32{1})
		g.commit(g.kafka, "lagging", g.topic, 5)
		g.create(g.otherTopic("moved"), 1, []int32{1})
		g.awaitExit(g.startGuest("--dry-run"), 0, "cannot serve: MUTUAL (it cannot pass on the clients' certificates")
		g.awaitExit(g.startGuest("--dry-run", "--guest-address", "MUTUAL://"+ports.Address(t)), 1, "cannot serve listener MUTUAL")
		guest := g.startCopy()

		login := authtest.File(t, "security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location="+trusted+`
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="pw";`)
		others := "other." + g.name + "."
		out, err := c.Tool(g.ctx, "testdata/Tools.java", g.topic, others, g.kafka, authtest.File(t, ""), c.Bootstrap(), login)
		if err != nil || strings.Count(out, "all requests have worked") != 2 {
			t.Errorf("Java: %v\n%s", err, out)
		}
		installed := filepath.Dir(cluster.Libs(t))
		t.Setenv("NODE_PATH", filepath.Join(installed, "js", "node_modules"))
		t.Setenv("PYTHONPATH", filepath.Join(installed, "python"))
		for _, listener := range [][]string{{g.kafka}, {c.Bootstrap(), trusted}} {
			runReader(g.ctx, t, "node", append([]string{"testdata/admin.js", others}, listener...)...)
			runReader(g.ctx, t, "python3", append([]string{"testdata/admin.py", others}, listener...)...)
		}
		g.cutOver(guest)
		g.requireEqualFiles(g.topic)
	})
}
