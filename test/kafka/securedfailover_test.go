//go:build kafka

package kafka_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// appRun is one run of the Java application, and a pattern for its result.
type appRun struct{ listener, file, want string }

func runSecuredApp(ctx context.Context, t *testing.T, addresses map[string]string, runs []appRun) {
	t.Helper()
	var args []string
	for i, r := range runs {
		args = append(args, fmt.Sprint("run", i), r.listener, addresses[r.listener], r.file)
	}
	out, err := cluster.RunJava(ctx, t, "testdata/SecuredApp.java", args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for i, r := range runs {
		if got := regexp.MustCompile(fmt.Sprintf("(?m)^run%d: .*", i)).FindString(out); !regexp.MustCompile(r.want).MatchString(got) {
			t.Errorf("%s: got %q, want %s", r.listener, got, r.want)
		}
	}
}

// standbyFrom starts a standby from a broker's server.properties with other ports and another
// directory. It returns the new address of each listener.
func standbyFrom(t *testing.T, broker *cluster.Node, sourceAddress, clientFile string) (*node, map[string]string) {
	text, err := os.ReadFile(filepath.Join(broker.DataDir(), "..", "server.properties"))
	must.NoError(t, err)
	addresses := map[string]string{}
	moved := regexp.MustCompile(`[A-Z]+://[\w.]+:\d+`).ReplaceAllStringFunc(string(text), func(listener string) string {
		name, _, _ := strings.Cut(listener, ":")
		if addresses[name] == "" {
			addresses[name] = fmt.Sprint("localhost:", ports.Free(t))
		}
		return name + "://" + addresses[name]
	})
	n := newNode(t, "standby")
	n.Args = []string{"standby", "--config", authtest.File(t, moved), "--data-dir", n.dir, "--http", n.http, "--source", sourceAddress, "--source-config", clientFile}
	n.start()
	n.waitReady()
	return n, addresses
}

func (n *node) succeeds(args ...string) error {
	if code, out, errOut := n.tidemark(args...); code != 0 {
		return fmt.Errorf("tidemark %v: exit %d\n%s%s", args, code, out, errOut)
	}
	return nil
}

// TestSecuredFailover moves a Java application from a secured Kafka to a standby with only its
// bootstrap address changed, once for each way to authenticate.
func TestSecuredFailover(t *testing.T) {
	ctx, site := testContext(t, 6*time.Minute), newSecuredSite(t)
	tokenFile := func(claims map[string]any) string {
		return "file:" + authtest.File(t, site.issuer.Token("app", claims))
	}
	expiredToken, foreignToken := tokenFile(map[string]any{"exp": time.Now().Add(-time.Hour).Unix()}), tokenFile(map[string]any{"aud": "other"})
	t.Setenv("JAVA_TOOL_OPTIONS", fmt.Sprintf("-Djava.security.krb5.conf=%s -Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=%s/token,%[2]s/jwks,%s,%s",
		site.kdc.Config, site.issuer.URL, expiredToken, foreignToken))

	listeners := []string{"MTLS", "SCRAM", "PLAIN", "OAUTH", "KERBEROS"}
	options := cluster.Options{Host: "localhost", Props: site.brokerProps()}
	atKafka, atStandby := map[string]string{}, map[string]string{}
	for _, l := range listeners {
		atKafka[l] = fmt.Sprint("localhost:", ports.Free(t))
		options.MoreListeners = append(options.MoreListeners, l+"://"+atKafka[l])
	}
	for _, user := range []string{"app", "mirror", "denied"} {
		options.FormatArgs = append(options.FormatArgs, "--add-scram", fmt.Sprintf("SCRAM-SHA-512=[name=%s,password=%[1]s-secret]", user))
	}
	kafka := cluster.Start(t, options)
	admin := site.admin(kafka.Bootstrap())
	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:app", "User:denied").Topics("*").Groups("*").Operations(kadm.OpAll),
		kadm.NewACLs().Deny("User:denied").Topics("*").Operations(kadm.OpAll),
		kadm.NewACLs().Allow("User:mirror").Topics("*").Groups("*").Clusters().Operations(kadm.OpRead, kadm.OpDescribe, kadm.OpDescribeConfigs),
	} {
		_, err := kadm.NewClient(admin).CreateACLs(ctx, acls.ResourcePatternType(kadm.ACLPatternLiteral))
		must.NoError(t, err)
	}

	const tokenURL = "sasl.oauthbearer.token.endpoint.url="
	expiredCert := site.clientFile("MTLS", "app", keystoreOf(site.ca.Issue("app", -time.Hour)))
	wrongCert := site.clientFile("MTLS", "app", keystoreOf(authtest.NewCA(t).Issue("app", time.Hour)))
	noCert := authtest.File(t, "security.protocol=SSL\n"+site.trust())
	wrongPassword := site.clientFile("SCRAM", "app", passwordLogin(scramModule, "app", "wrong"))
	var before, after []appRun
	rejected := []appRun{
		{"MTLS", expiredCert, "SslAuthenticationException"}, {"MTLS", wrongCert, "SslAuthenticationException"}, {"MTLS", noCert, "SslAuthenticationException"},
		{"SCRAM", wrongPassword, "SaslAuthenticationException"}, {"PLAIN", site.clientFile("PLAIN", "nobody"), "SaslAuthenticationException"},
		{"OAUTH", site.clientFile("OAUTH", "a", tokenURL+expiredToken), "SaslAuthenticationException.*(invalid_token|has expired)"},
		{"OAUTH", site.clientFile("OAUTH", "b", tokenURL+foreignToken), "SaslAuthenticationException.*(invalid_token|audience)"},
	}
	for _, l := range listeners {
		createTopic(ctx, t, admin, l, 1, 1)
		file := site.clientFile(l, "app")
		before = append(before, appRun{l, file, `wrote \[0, 1, 2, 3, 4\] read \[0, 1, 2\]`})
		after = append(after, appRun{l, file, `wrote \[5, 6, 7, 8, 9\] read \[3, 4, 5\]`})
		rejected = append(rejected, appRun{l, site.clientFile(l, "denied"), "TopicAuthorizationException"})
	}
	runSecuredApp(ctx, t, atKafka, append(before, rejected...))

	staleKeytab, expiredPrincipal := site.clientFile("KERBEROS", "stale"), site.clientFile("KERBEROS", "former")
	site.kdc.Run("kadmin.local", "cpw", "-randkey", "stale")
	site.kdc.Run("kadmin.local", "modprinc", "-expire", "2001-01-01", "former")
	for _, r := range []appRun{
		{"MTLS", expiredCert, "certificate.* expired"}, {"MTLS", wrongCert, "ssl.keystore.location"}, {"MTLS", noCert, "ssl.keystore.location"},
		{"SCRAM", wrongPassword, "check user name and password"}, {"SCRAM", site.clientFile("SCRAM", "app", "sasl.jaas.config="), "must be set"},
		{"OAUTH", site.clientFile("OAUTH", "app", tokenURL+expiredToken), "token expired"},
		{"OAUTH", site.clientFile("OAUTH", "app", tokenURL+foreignToken), "invalid_token.*audience"},
		{"OAUTH", site.clientFile("OAUTH", "app", "sasl.oauthbearer.client.credentials.client.secret=wrong"), "401.*invalid_client"},
		{"KERBEROS", staleKeytab, "login of stale.*PREAUTH_FAILED"}, {"KERBEROS", expiredPrincipal, "has expired"},
		{"KERBEROS", site.clientFile("KERBEROS", "none", "sasl.jaas.config=Krb5LoginModule required useTicketCache=true;"), "run kinit"},
	} {
		err := connectWith(t, r.file, atKafka[r.listener])
		if !regexp.MustCompile(r.want).MatchString(fmt.Sprint(err)) {
			t.Errorf("a mirror with bad %s credentials: got %v, want %s", r.listener, err, r.want)
		}
	}

	var standbys []*node
	for _, l := range listeners {
		n, addresses := standbyFrom(t, kafka.Node(1), atKafka[l], site.clientFile(l, "mirror", site.trust())) // for the salts
		must.NoError(t, n.succeeds("user", "import", kafka.Node(1).DataDir()))
		if conn, err := net.Dial("tcp", addresses["CONTROLLER"]); err == nil {
			_ = conn.Close()
			t.Error("the controller listener is open")
		}
		standbys, atStandby[l] = append(standbys, n), addresses[l]
	}
	for _, n := range standbys {
		n.waitCaughtUp(time.Minute, ends(ctx, t, admin, listeners...))
		eventually(t, time.Minute, "mirror check passes", func() error { return n.succeeds("mirror", "check", "standby") })
	}
	kafka.KillAll()
	for _, n := range standbys {
		must.NoError(t, n.succeeds("mirror", "failover", "standby", "--yes"))
	}
	runSecuredApp(ctx, t, atStandby, append(after, rejected...))
}
