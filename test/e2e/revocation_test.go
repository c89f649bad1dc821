package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func removeUser(t *testing.T, b *harness.Broker, user string) {
	t.Helper()
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		out, err := b.Admin(t).AlterUserSCRAMs(harness.Context(t), []kadm.DeleteSCRAM{{User: user, Mechanism: m}}, nil)
		must.NoError(t, err, out.Error())
	}
}

// awaitOrigins waits until each of the user's credentials follows one of the source's by its salt.
func awaitOrigins(t *testing.T, b *harness.Broker, users ...string) {
	t.Helper()
	harness.Eventually(t, "the source's salts are recorded", func() bool {
		for e := range b.Image().Scrams() {
			isKnown := e.Record.Mirror != "" || e.Record.Origin != nil && len(e.Record.Origin.Salts[e.ID.Mechanism]) > 0
			if slices.Contains(users, e.ID.User) && !isKnown {
				return false
			}
		}
		return !slices.ContainsFunc(users, func(user string) bool { return credentialsOf(b, user) != 2 })
	})
}

func credentialsOf(b *harness.Broker, user string) (n int) {
	for e := range b.Image().Scrams() {
		if e.ID.User == user {
			n++
		}
	}
	return n
}

// openSession returns a function that sends a request on one connection, or on a new one with the same password.
func openSession(t *testing.T, b *harness.Broker, user, password string) func() error {
	t.Helper()
	cfg, err := source.NewConfig([]string{at(t, b, "SASL_PLAINTEXT")}, map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256",
		"sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="` + user +
			`" password="` + password + `";`})
	must.NoError(t, err)
	client := source.Open(cfg, source.Options{})
	t.Cleanup(client.Close)
	request := func() error { _, err := client.Metadata(harness.Context(t), []string{}); return err }
	must.NoError(t, request())
	return request
}

func overTLSLogIn(cert string) map[string]string {
	props := mirrorLogIn("between")
	props["security.protocol"], props["ssl.truststore.type"], props["ssl.truststore.location"] = "SASL_SSL", "PEM", cert
	return props
}

// lockedSideWithTLS exports its users' keys to a mirror that connects to SASL_SSL.
func lockedSideWithTLS(t *testing.T, cert, key string) *harness.Broker {
	b := guardedBroker(t, slices.Concat(brokersLogIn("SCRAM-SHA-512", "inner"), quick, overTLS(cert, key), []harness.Option{
		harness.WithSetting("inter.broker.listener.name", "SASL_PLAINTEXT"),
		harness.WithSetting("super.users", "User:ANONYMOUS;User:broker;User:mirror")})...)
	setPassword(t, b, "mirror", "between")
	return b
}

func newCertificate(t *testing.T) (cert, key string) {
	cert, key = filepath.Join(t.TempDir(), "cert.pem"), filepath.Join(t.TempDir(), "key.pem")
	writeCertificate(t, cert, key)
	return cert, key
}

func TestRevokedPasswordsEndSessions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ exportsKeys, addedHere bool }{
		"by salts": {false, true}, "by keys": {true, true}, "copied": {true, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cert, key := newCertificate(t)
			src, standby := lockedSideWithTLS(t, cert, key), lockedSide(t)
			users := []string{"changed", "deleted", "kept"}
			for _, user := range users {
				setPassword(t, src, user, "old")
				if c.addedHere {
					setPassword(t, standby, user, "old")
				}
			}
			setPassword(t, standby, "local", "old")
			src.CreateTopic(t, "orders", 1, nil)
			spec := mirrorconfig.Spec{Bootstrap: []string{at(t, src, "SASL_PLAINTEXT")}, ClientConfig: mirrorLogIn("between")}
			if c.exportsKeys {
				spec = mirrorconfig.Spec{Bootstrap: []string{at(t, src, "SASL_SSL")}, ClientConfig: overTLSLogIn(cert)}
			}
			mirrorOf(t, standby, spec)
			awaitOrigins(t, standby, append(users, "broker")...)
			awaitEnd(t, standby, "orders", 0, 0)
			sessions := map[string]func() error{}
			for _, user := range append(users, "local") {
				sessions[user] = openSession(t, standby, user, "old")
			}

			setPassword(t, src, "changed", "new")
			setPassword(t, src, "broker", "another")
			removeUser(t, src, "deleted")
			awaitNote(t, standby, verdict.Fail, "the source has revoked its password of broker")
			harness.Eventually(t, "the old passwords are gone", func() bool {
				for e := range standby.Image().Scrams() {
					theirs, _ := src.Image().Scram(e.ID)
					if e.ID.User == "deleted" || e.ID.User == "changed" && !slices.Equal(e.Record.Salt, theirs.Record.Salt) {
						return false
					}
				}
				return !c.exportsKeys || credentialsOf(standby, "changed") == 2
			})
			if !c.exportsKeys {
				awaitNote(t, standby, verdict.Fail, "no credential here for changed")
				setPassword(t, standby, "changed", "new")
				awaitOrigins(t, standby, "changed")
			}
			src.Stop(t)
			failover(t, standby)
			setPassword(t, standby, "kept", "rotated") // as in Kafka, that ends no session
			for user, request := range sessions {
				if err := request(); (err == nil) != (user == "kept" || user == "local") {
					t.Errorf("the session of %s: %v", user, err)
				}
			}
			openSession(t, standby, "changed", "new")
			openSession(t, standby, "broker", "inner")
		})
	}
}

// The recorded salts let a new controller find a change that happened while no node was watching.
func TestPasswordChangedWhileTheStandbyWasDown(t *testing.T) {
	t.Parallel()
	src := lockedSide(t)
	c := harness.StartCluster(t, 3, harness.WithSetting("mirror.scram.sync.ms", "100"))
	setPassword(t, src, "alice", "old")
	setPassword(t, c.Nodes[1], "alice", "old")
	mirrorOf(t, c.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{at(t, src, "SASL_PLAINTEXT")}, ClientConfig: mirrorLogIn("between")})
	awaitOrigins(t, c.Nodes[1], "alice")
	must.NoError(t, c.Nodes[1].Mirrors().Pause(t.Context(), "m"))
	controller, _ := c.Nodes[1].Image().Controller()
	other := c.Nodes[controller.Record.Broker%3+1]
	c.Nodes[controller.Record.Broker].Stop(t)
	setPassword(t, src, "alice", "new")
	await.NoError(t, harness.Patience, "the mirror resumes", func() error { return other.Mirrors().Resume(t.Context(), "m") })
	harness.Eventually(t, "the old password is gone", func() bool { return credentialsOf(other, "alice") == 0 })
	awaitNote(t, other, verdict.Fail, "alice")
}

func TestManyRevokedACLsAreNotHeld(t *testing.T) {
	t.Parallel()
	src, standby := lockedSide(t), lockedSide(t)
	src.CreateTopic(t, "orders", 1, nil)
	grants := []acl.Binding{allowed("alice", acl.Write, acl.Topic, "orders"), allowed("bob", acl.Write, acl.Topic, "orders")}
	grant(t, src, grants...)
	setPassword(t, standby, "alice", "secret")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{at(t, src, "SASL_PLAINTEXT")}, ClientConfig: mirrorLogIn("between")})
	harness.Eventually(t, "the ACLs are copied", func() bool { return standby.Image().ACLs().Len() == 2 })
	awaitEnd(t, standby, "orders", 0, 0)
	standby.Stop(t)
	for _, b := range grants {
		deleteACLs(t, src, b)
	}
	standby = standby.Restart(t)
	harness.Eventually(t, "the ACLs are removed", func() bool { return standby.Image().ACLs().Len() == 0 })
	src.Stop(t)
	failover(t, standby)
	err := produceAs(t, as(t, standby, sha256Of("alice", "secret"), kgo.DisableIdempotentWrite()), "orders")
	if err == nil || !strings.Contains(err.Error(), "TOPIC_AUTHORIZATION_FAILED") {
		t.Errorf("alice after the failover: %v", err)
	}
}

// A source that has lost its topics and its users has revoked nothing.
func TestUsersOfALostSourceAreHeld(t *testing.T) {
	t.Parallel()
	src, standby := lockedSide(t), lockedSide(t)
	users := []string{"alice", "bob"}
	for _, name := range users {
		src.CreateTopic(t, name, 1, nil)
		setPassword(t, src, name, "secret")
		setPassword(t, standby, name, "secret")
	}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{at(t, src, "SASL_PLAINTEXT")}, ClientConfig: mirrorLogIn("between")})
	awaitOrigins(t, standby, users...)
	awaitEnd(t, standby, "alice", 0, 0)
	awaitEnd(t, standby, "bob", 0, 0)
	standby.Stop(t)
	_, err := src.Admin(t).DeleteTopics(t.Context(), users...)
	must.NoError(t, err)
	removeUser(t, src, "alice")
	removeUser(t, src, "bob")
	standby = standby.Restart(t)
	awaitNote(t, standby, verdict.Fail, "appears to have lost 4 SCRAM credentials")
	openSession(t, standby, "alice", "secret")
	_, err = standby.Mirrors().AcceptRemovals(harness.Context(t), "m", mirrorstatus.RemovalRequest{})
	if left := credentialsOf(standby, "alice") + credentialsOf(standby, "bob"); err != nil || left != 0 {
		t.Errorf("after accepting, %d credentials are left: %v", left, err)
	}
}

func TestCheckFailsIfPasswordsCannotBeCompared(t *testing.T) {
	t.Parallel()
	src := lockedSide(t)
	c := harness.StartCluster(t, 3, harness.WithSetting("mirror.scram.sync.ms", "100"))
	for _, user := range []string{"alice", "bob"} {
		out, err := src.Admin(t).AlterUserSCRAMs(harness.Context(t), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256,
			Iterations: 4096, Salt: []byte("one for all"), SaltedPassword: make([]byte, 32)}})
		must.NoError(t, err, out.Error())
		setPassword(t, c.Nodes[1], user, "old")
	}
	mirrorOf(t, c.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{at(t, src, "SASL_PLAINTEXT")}, ClientConfig: mirrorLogIn("between")})
	for _, node := range c.Nodes {
		awaitNote(t, node, verdict.Fail, "cannot tell whether the source has changed the password of alice, bob")
	}
}

func TestAStandbyImportsNoPasswordThatTheSourceHasReplaced(t *testing.T) {
	t.Parallel()
	src, standby := lockedSide(t), lockedSide(t)
	setPassword(t, src, "app", "new")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{at(t, src, "SASL_PLAINTEXT")}, ClientConfig: mirrorLogIn("between")})
	run, jaas := terminal(t, standby), filepath.Join(t.TempDir(), "jaas.conf")
	importPassword := func(password string, code int) string {
		text := `KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_app="` + password + `"; };`
		must.NoError(t, os.WriteFile(jaas, []byte(text), 0o600))
		return run(code, "", "user", "import", jaas)
	}
	if out := importPassword("old", 1); !strings.Contains(out, "leave them out: app") || credentialsOf(standby, "app") > 0 {
		t.Errorf("the replaced password gives %d credentials: %s", credentialsOf(standby, "app"), out)
	}
	if out := importPassword("new", 0); strings.Contains(out, "cannot compare") || credentialsOf(standby, "app") != 2 {
		t.Errorf("the present password gives %d credentials: %s", credentialsOf(standby, "app"), out)
	}
}
