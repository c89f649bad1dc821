package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/haproxy"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func byName(address string) string { return strings.Replace(address, "127.0.0.1", "localhost", 1) }

func securedListener(t *testing.T, address, advertised string, ca *authtest.Identity, host string) []harness.Option {
	id := ca.Issue("broker", time.Hour, host)
	return append(appListener("SASL_SSL", address), harness.WithSetting("advertised.listeners", "PLAINTEXT://127.0.0.1:0,APP://"+byName(advertised)),
		harness.WithSetting("ssl.keystore.type", "PEM"),
		harness.WithSetting("ssl.keystore.location", authtest.File(t, id.KeyPEM()+id.CertPEM())), harness.WithSetting("sasl.enabled.mechanisms", "PLAIN"),
		harness.WithSetting("listener.name.app.plain.sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required user_app="secret";`))
}

func routingItems(t *testing.T, s *side, name string) string {
	t.Helper()
	check, err := s.any().Mirrors().Check(harness.Context(t), name)
	must.NoError(t, err)
	var lines []string
	for _, n := range check.Items {
		if n.Area == verdict.Routing {
			lines = append(lines, fmt.Sprintf("%s: %s", n.Level, n.Detail))
		}
	}
	return strings.Join(lines, "\n")
}

// The source has more brokers than the standby, and each name leads to a node with another id.
func TestClientsFollowHAProxyWithSASLSSL(t *testing.T) {
	t.Parallel()
	ca := authtest.NewCA(t)
	a, source := startSideWith(t, "A", 3)
	nodes := []string{ports.Address(t), ports.Address(t)}
	var routes []haproxy.Route
	var names []string
	for id := range types.BrokerID(3) {
		r := haproxy.Route{Listen: ports.Address(t), Source: []string{ports.Address(t)}, Standby: []string{nodes[(id+1)%2]}}
		routes, names = append(routes, r), append(names, byName(r.Listen))
		source.RestartWith(t, id+1, securedListener(t, r.Source[0], r.Listen, ca, "localhost")...)
	}
	proxy := haproxy.Start(t, "m", routes)
	b, standby := startSideWith(t, "B", 2, harness.WithSetting("mirror.route.hook", proxy.Hook()), harness.WithSetting("mirror.route.addresses", strings.Join(names, ",")))
	standby.RestartWith(t, 1, securedListener(t, nodes[0], nodes[0], ca, "localhost")...)
	standby.RestartWith(t, 2, securedListener(t, nodes[1], nodes[1], ca, "other.example")...)
	a.createTopic(t, 1)
	a.write(t, 1, "first", 2)
	mirrorOf(t, b.any(), mirrorconfig.Spec{Bootstrap: a.addresses()})
	awaitCopy(t, a, b, 1)
	if got := routingItems(t, b, "m"); got != "fail: node 2: listener APP: its certificate is not valid for localhost" {
		t.Errorf("the check says %q", got)
	}
	standby.RestartWith(t, 2, securedListener(t, nodes[1], nodes[1], ca, "localhost")...)
	harness.Eventually(t, "the check passes", func() bool {
		return routingItems(t, b, "m") == "pass: the addresses accept connections; the certificates cover the names; the route hook responds"
	})

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca.CertPEM()))
	apps := newApplications(t)
	defer apps.stop()
	apps.runFranz(kgo.SeedBrokers(names...), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}), kgo.SASL(plain.Auth{User: "app", Pass: "secret"}.AsMechanism()))
	apps.awaitProgress()
	if _, err := b.any().Mirrors().Switchover(harness.Context(t), "m", mirrorstatus.SwitchoverRequest{}); err != nil {
		t.Fatal(err)
	}
	apps.awaitProgress()
	apps.stop()
	proxy.Restart()
	if got := proxy.Target(); got != meta.RouteStandby {
		t.Errorf("the addresses lead to the %s", got)
	}
	proxy.Set(meta.RouteSource)
	if got := routingItems(t, b, "m"); !strings.Contains(got, `fail: the primary is the standby, but the route hook reports "source"`) {
		t.Errorf("the check says %q", got)
	}
}

func TestCheckFindsRoutingMistakes(t *testing.T) {
	t.Parallel()
	a, b, standby := startRouted(t, 3)
	if got := routingItems(t, b, "m"); got != "" {
		t.Errorf("without route settings, the check says %q", got)
	}
	standby.RestartWith(t, 1, harness.WithSetting("mirror.route.hook", "/nonexistent/hook"), harness.WithSetting("mirror.route.addresses", a.addresses()[0]))
	want := []string{"fail: node 2 has no route hook", "fail: the route hook of node 1 failed", "fail: the mirror itself uses " + a.addresses()[0]}
	harness.Eventually(t, fmt.Sprintf("the check reports %q", want), func() bool {
		got := routingItems(t, b, "m")
		return !slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(got, w) })
	})
}
