//go:build kafka

package kafka_test

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// scramKafka is a Kafka with SCRAM-SHA-512 and ACLs, which counts and logs failed authentications.
type scramKafka struct {
	*cluster.Cluster
	t     *testing.T
	admin *kadm.Client
	jmx   int
}

func startScramKafka(t *testing.T, v cluster.Version) *scramKafka {
	k := &scramKafka{t: t, jmx: ports.Free(t)}
	const jmx = "-Dcom.sun.management.jmxremote."
	k.Cluster = cluster.Start(t, cluster.Options{Version: v, Listener: "SASL_PLAINTEXT", Authorizer: true,
		Props: map[string]string{
			"sasl.enabled.mechanisms":                             "SCRAM-SHA-512",
			"listener.name.client.scram-sha-512.sasl.jaas.config": scramModule + ";",
		},
		JVM: []string{"-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Djava.rmi.server.hostname=127.0.0.1",
			jmx + "host=127.0.0.1", fmt.Sprint(jmx, "port=", k.jmx), jmx + "authenticate=false", jmx + "ssl=false",
			"-Dorg.slf4j.simpleLogger.log.org.apache.kafka.common.network=info"}})
	k.admin = kadm.NewClient(client(t, k.AdminBootstrap()))
	return k
}

func (k *scramKafka) setPassword(user, password string) {
	results, err := k.admin.AlterUserSCRAMs(k.t.Context(), nil,
		[]kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Iterations: 4096, Password: password}})
	must.NoError(k.t, err, results.Error())
}

// failedAuthentications returns the broker's count, and the number of lines that its network layer has logged.
func (k *scramKafka) failedAuthentications() (count, lines int) {
	out, err := k.Tool(k.t.Context(), "org.apache.kafka.tools.JmxTool", "--one-time", "true", "--report-format", "properties",
		"--jmx-url", fmt.Sprintf("service:jmx:rmi:///jndi/rmi://127.0.0.1:%d/jmxrmi", k.jmx),
		"--object-name", "kafka.server:type=socket-server-metrics,listener=CLIENT,*", "--attributes", "failed-authentication-total")
	must.NoError(k.t, err)
	for _, match := range regexp.MustCompile(`failed-authentication-total=(\d+)`).FindAllStringSubmatch(out, -1) {
		n, err := strconv.Atoi(match[1])
		must.NoError(k.t, err)
		count += n
	}
	log, err := os.ReadFile(k.Node(1).Log())
	must.NoError(k.t, err)
	return count, strings.Count(string(log), "org.apache.kafka.common.network.Selector")
}

func scramFile(t *testing.T, user, password string) string {
	return authtest.File(t, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\n"+passwordLogin(scramModule, user, password))
}

// startClosedStandby shows that a standby starts only with the settings that its error names.
func startClosedStandby(t *testing.T, k *scramKafka) *node {
	n := newNode(t, "standby", "--source", k.Bootstrap(), "--source-config", scramFile(t, "mirror", "old"))
	code, _, said := n.WithoutTrial().Command(n.Args...)
	if code == 0 || !strings.Contains(said, "in listeners") || !strings.Contains(said, "http.token.file") {
		t.Fatalf("an open standby exits with %d: %s", code, said)
	}
	token := authtest.File(t, "0123456789abcdef0123456789abcdef")
	n.Env = []string{"TIDEMARK_TOKEN_FILE=" + token, "TIDEMARK_COMMAND_CONFIG=" + scramFile(t, "broker", "own")}
	n.Set("listeners=SASL_PLAINTEXT://"+n.Addr, "http.token.file="+token, "super.users=User:broker", "mirror.scram.sync.ms=300",
		"mirror.acl.sync.ms=300", strings.TrimSpace(passwordLogin(scramModule, "broker", "own")))
	if code, _, said := n.Command(n.Args...); code == 0 || !strings.Contains(said, "authorizer=acl") {
		t.Fatalf("a standby without an authorizer exits with %d: %s", code, said)
	}
	n.Set("authorizer=acl").StartReady()
	must.NoError(t, n.AwaitLog("ACLs copied from the source"))
	n.Run("mirror", "wait", "standby")

	if connectWith(t, authtest.File(t, "security.protocol=PLAINTEXT\n"), n.Addr) == nil {
		t.Error("the listener serves a client without credentials")
	}
	for method, path := range map[string]string{"GET": "/api/v1/cluster/backup", "POST": "/api/v1/mirrors/standby/failover"} {
		request, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.HTTP+path, nil)
		must.NoError(t, err)
		response, err := http.DefaultClient.Do(request)
		must.NoError(t, err)
		if response.Body.Close(); response.StatusCode != http.StatusUnauthorized {
			t.Errorf("%s without a token: %s", path, response.Status)
		}
	}
	return n
}

func TestRevokedRightsStayRevoked(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		k := startScramKafka(t, v)
		const odd = "svc/a=b,c"
		for _, user := range []string{"mirror", "changed", "deleted", "stale", "denied", odd} {
			k.setPassword(user, "old")
		}
		_, err := k.admin.CreateTopic(t.Context(), 1, 1, nil, "orders")
		must.NoError(t, err)
		writers := func(users ...string) *kadm.ACLBuilder {
			b := kadm.NewACLs().Allow(users...).AllowHosts("*").Topics("orders").Operations(kadm.OpWrite)
			b.ResourcePatternType(kadm.ACLPatternLiteral).PrefixUser()
			return b
		}
		many := []string{"denied"}
		for i := range 20 {
			many = append(many, fmt.Sprint("other-", i))
		}
		reader := kadm.NewACLs().Allow("User:mirror").Topics("*").Groups("*").Clusters().
			Operations(kadm.OpRead, kadm.OpDescribe, kadm.OpDescribeConfigs).ResourcePatternType(kadm.ACLPatternLiteral)
		for _, b := range []*kadm.ACLBuilder{reader, writers("changed", "deleted", "stale", odd), writers(many...)} {
			_, err = k.admin.CreateACLs(t.Context(), b)
			must.NoError(t, err)
		}
		eventually(t, time.Minute, "the broker has the ACLs", func() error {
			found, err := k.admin.DescribeACLs(t.Context(), writers("other-19"))
			if err == nil && len(found[0].Described) == 0 {
				return os.ErrNotExist
			}
			return err
		})
		n := startClosedStandby(t, k)

		oldFiles := t.TempDir()
		must.NoError(t, os.CopyFS(oldFiles+"/__cluster_metadata-0", os.DirFS(k.Node(1).DataDir()+"/__cluster_metadata-0")))
		k.setPassword("stale", "new")
		for _, user := range []string{"changed", "deleted"} {
			n.Run("user", "add", user, "--password-file", authtest.File(t, "old"))
		}
		n.Run("user", "import", oldFiles)
		awaitMissing := func(users string) {
			t.Helper()
			eventually(t, time.Minute, "the check fails for "+users, func() error {
				code, out, _ := n.Command("mirror", "check", "standby")
				if code == 0 || !strings.Contains(out, "no credential here for "+users) {
					return fmt.Errorf("exit code %d: %s", code, out)
				}
				return nil
			})
		}
		awaitMissing("stale")

		k.setPassword("changed", "new")
		awaitMissing("changed")
		if count, lines := k.failedAuthentications(); count != 0 || lines != 0 {
			t.Errorf("reading the salts has caused %d failed authentications and %d log lines", count, lines)
		}
		if connectWith(t, scramFile(t, "changed", "old"), k.Bootstrap()) == nil {
			t.Fatal("Kafka accepts the old password")
		}
		if count, lines := k.failedAuthentications(); count == 0 || lines == 0 {
			t.Errorf("a wrong password has caused %d failed authentications and %d log lines", count, lines)
		}

		_, err = k.admin.AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "deleted", Mechanism: kadm.ScramSha512}}, nil)
		must.NoError(t, err)
		_, err = k.admin.DeleteACLs(t.Context(), writers(many...))
		must.NoError(t, err)
		eventually(t, time.Minute, "the user and the ACLs are gone", func() error {
			left := n.Run("user", "list") + n.Run("acl", "list")
			if strings.Contains(left, "other-") || strings.Count(left, "deleted") > 1 {
				return fmt.Errorf("%s", left)
			}
			return nil
		})
		k.KillAll()
		if _, out, said := n.Command("mirror", "failover", "standby", "--yes"); !strings.Contains(out+said, "writable") {
			t.Fatal(out, said)
		}
		for user, want := range map[string]bool{odd: true, "changed": false, "deleted": false, "stale": false, "denied": false} {
			login := scram.Auth{User: user, Pass: "old"}
			for _, sasl := range []kgo.Opt{kgo.SASL(login.AsSha512Mechanism()), kgo.SASL(login.AsSha256Mechanism())} {
				producer := client(t, n.Addr, sasl, kgo.RecordRetries(0), kgo.RecordDeliveryTimeout(5*time.Second))
				err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr()
				if producer.Close(); (err == nil) != want {
					t.Errorf("%s after the failover: %v", user, err)
				}
				if want {
					break // it was imported, with Kafka's only mechanism
				}
			}
		}
	})
}

// Nothing here needs a safety flag, and the standby must be ready again afterwards.
func TestRightsSurviveARoundTrip(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		k := startScramKafka(t, v)
		users := []string{"mirror", "admin", "app", "revoked"}
		for _, user := range users {
			k.setPassword(user, "old")
		}
		_, err := k.admin.CreateTopic(t.Context(), 1, 1, nil, "orders")
		must.NoError(t, err)
		allow := func(user string, operations ...kadm.ACLOperation) *kadm.ACLBuilder {
			return kadm.NewACLs().Allow("User:" + user).Operations(operations...).ResourcePatternType(kadm.ACLPatternLiteral)
		}
		for _, b := range []*kadm.ACLBuilder{
			allow("mirror", kadm.OpRead, kadm.OpDescribe, kadm.OpDescribeConfigs).Topics("*").Groups("*").Clusters(),
			allow("admin", kadm.OpAll).Topics("*").Groups("*").TransactionalIDs("*").Clusters(),
			allow("revoked", kadm.OpWrite).Topics("orders"), allow("app", kadm.OpWrite).Topics("orders"),
		} {
			_, err = k.admin.CreateACLs(t.Context(), b)
			must.NoError(t, err)
		}
		write := func(address, user string) error {
			producer := client(t, address, kgo.SASL(scram.Auth{User: user, Pass: "old"}.AsSha512Mechanism()),
				kgo.RecordRetries(3), kgo.RecordDeliveryTimeout(10*time.Second))
			defer producer.Close()
			return producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr()
		}
		eventually(t, time.Minute, "Kafka accepts a write", func() error { return write(k.Bootstrap(), "app") })
		n := startClosedStandby(t, k)
		for _, user := range users {
			n.Run("user", "add", user, "--password-file", authtest.File(t, "old"))
		}
		isReady := func() error { _, err := n.Try("mirror", "check", "standby"); return err }
		eventually(t, time.Minute, "the check passes", isReady)

		admin := scramFile(t, "admin", "old")
		if code, _, said := n.Command("mirror", "switchover", "standby", "--yes"); code != 1 || !strings.Contains(said, "--admin-config") {
			t.Fatalf("a switchover that cannot fence Kafka exits %d: %s", code, said)
		}
		n.Run("mirror", "switchover", "standby", "--admin-config", admin, "--yes")
		if write(k.Bootstrap(), "app") == nil {
			t.Error("Kafka accepts a write after the switchover")
		}
		must.NoError(t, write(n.Addr, "app"), write(n.Addr, "revoked"))
		n.Run("acl", "remove", "--allow-principal", "User:revoked", "--topic", "orders", "--operation", "write", "--yes")
		n.Run("mirror", "return", "standby", "--admin-config", admin, "--yes")
		eventually(t, time.Minute, "Kafka accepts writes again", func() error { return write(k.Bootstrap(), "app") })
		if write(k.Bootstrap(), "revoked") == nil {
			t.Error("Kafka accepts a write of the revoked user")
		}

		k.setPassword("revoked", "new")
		eventually(t, time.Minute, "the standby has compared the passwords again", func() error {
			if connectWith(t, scramFile(t, "revoked", "old"), n.Addr) == nil {
				return os.ErrExist
			}
			return nil
		})
		n.Run("user", "add", "revoked", "--password-file", authtest.File(t, "new"))
		n.Run("mirror", "wait", "standby")
		eventually(t, time.Minute, "the check passes again", isReady)
		k.KillAll()
		n.Run("mirror", "failover", "standby", "--yes")
		must.NoError(t, write(n.Addr, "app"))
	})
}

func TestANewPasswordIsNoticedThroughAnotherListener(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		k := startScramKafka(t, v)
		k.setPassword("changed", "old")
		k.setPassword("kept", "old")
		n := startStandby(t, k.AdminBootstrap(), "--set", "mirror.scram.sync.ms=300") // that listener has no SASL
		eventually(t, time.Minute, "the users are imported", func() error { return n.succeeds("user", "import", k.Node(1).DataDir()) })
		k.setPassword("changed", "new")
		n.awaitSyncNote("scram", "no credential here for changed")
		if users := n.Run("user", "list"); !strings.Contains(users, "kept") {
			t.Errorf("an unchanged user is gone: %s", users)
		}
	})
}
