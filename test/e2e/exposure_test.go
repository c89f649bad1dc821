package e2e

import (
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	etcdserver "go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/metastore/storetest"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/exposure"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

var (
	noTrial      = harness.WithSetting(config.AllowOpenStandbyKey, "false")
	saslListener = harness.WithSetting("listeners", "SASL_PLAINTEXT://127.0.0.1:0")
	aclsEnforced = harness.WithSetting("authorizer", "acl")
)

// securedSource returns a source with a topic and an ACL, and a mirror that authenticates there.
func securedSource(t *testing.T) (*harness.Broker, mirrorconfig.Spec) {
	source := lockedSide(t)
	source.CreateTopic(t, "orders", 1, nil)
	grant(t, source, allowed("alice", acl.Read, acl.Topic, "orders"))
	return source, mirrorconfig.Spec{Name: "m", Bootstrap: []string{at(t, source, "SASL_PLAINTEXT")}, ClientConfig: mirrorLogIn("between")}
}

func requireTooOpen(t *testing.T, err error, texts ...string) {
	t.Helper()
	if !errors.Is(err, exposure.ErrOpen) {
		t.Fatalf("got %v, want %v", err, exposure.ErrOpen)
	}
	requireTexts(t, err.Error(), texts...)
}

func requireTexts(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in:\n%s", want, text)
		}
	}
}

func clientFileOf(t *testing.T, props map[string]string) string {
	var text string
	for key, value := range props {
		text += key + "=" + value + "\n"
	}
	return authtest.File(t, text)
}

func TestOpenNodeGetsNoCredentials(t *testing.T) {
	t.Parallel()
	source, spec := securedSource(t)
	clientFile := clientFileOf(t, spec.ClientConfig)
	n := newBinaryNode(t).WithoutTrial()
	rejects := func(args ...string) {
		t.Helper()
		code, _, stderr := n.Command(args...)
		if code == 0 {
			t.Errorf("%q succeeded", args)
		}
		requireTexts(t, stderr, "in listeners", "http.token.file", config.AllowOpenStandbyKey)
	}
	rejects(n.SetCommand("standby", "--source", spec.Bootstrap[0], "--source-config", clientFile).Args...)
	rejects(n.SetCommand("serve").Set("mirrors.m.source="+spec.Bootstrap[0], "mirrors.m.source.config="+clientFile).Args...)
	if _, err := os.Stat(n.Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the node has touched its directory: %v", err)
	}

	n.SetCommand("serve").StartReady()
	rejects("mirror", "create", "m", "--source", spec.Bootstrap[0], "--source-config", clientFile)
	mm2 := map[string]string{"clusters": "a,b", "a->b.enabled": "true",
		"a.bootstrap.servers": spec.Bootstrap[0], "b.bootstrap.servers": n.Addr}
	for key, value := range spec.ClientConfig {
		mm2["a."+key] = value
	}
	rejects("mirror", "import-mm2", clientFileOf(t, mm2), "--start", "--yes")
	n.Run("mirror", "create", "m", "--source", source.Addr)
	rejects("mirror", "alter", "m", "--source", spec.Bootstrap[0], "--source-config", clientFile, "--yes")
	n.Run("mirror", "wait", "m")
	failOverWithoutUsers(t, n, "m")
	rejects("mirror", "return", "m", "--to", spec.Bootstrap[0], "--source-config", clientFile, "--dry-run")
	if strings.Contains(n.Run("mirror", "describe", "m", "-o", "json"), "SASL_PLAINTEXT") {
		t.Error("the rejected credentials were stored")
	}
}

func TestNodeDoesNotRestartMoreOpen(t *testing.T) {
	t.Parallel()
	_, spec := securedSource(t)
	dir := harness.WithDir(t.TempDir())
	standby := harness.StartBroker(t, dir, noTrial, saslListener)
	requireTooOpen(t, standby.Mirrors().Create(t.Context(), spec), "authorizer=acl")
	standby.Stop(t)

	standby = harness.StartBroker(t, dir, noTrial, saslListener, aclsEnforced)
	mirrorOf(t, standby, spec)
	harness.Eventually(t, "the ACL is copied", func() bool { return standby.Image().ACLs().Len() == 1 })
	awaitEnd(t, standby, "orders", 0, 0)
	failover(t, standby)
	standby.Stop(t)
	for want, options := range map[string][]harness.Option{
		"listener PLAINTEXT": {aclsEnforced},
		"authorizer=acl":     {saslListener},
		"http.token.file":    {saslListener, aclsEnforced, harness.WithSetting("http.listener", "127.0.0.1:0")},
	} {
		_, err := harness.TryBroker(t, append(options, dir, noTrial)...)
		requireTooOpen(t, err, want)
	}
	harness.StartBroker(t, dir) // as a trial
}

func TestSourceWithoutACLsNeedsNoAuthorizer(t *testing.T) {
	t.Parallel()
	source := guardedBroker(t, harness.WithSetting("authorizer", "off"))
	setPassword(t, source, "mirror", "between")
	standby := harness.StartBroker(t, noTrial, saslListener)
	spec := mirrorconfig.Spec{Name: "m", Bootstrap: []string{at(t, source, "SASL_PLAINTEXT")}, ClientConfig: mirrorLogIn("wrong")}
	requireTooOpen(t, standby.Mirrors().Create(t.Context(), spec), "assumed to have ACLs", "failed SCRAM-SHA-256 authentication")
	spec.ClientConfig = mirrorLogIn("between")
	mirrorOf(t, standby, spec)
	standby.Restart(t)
}

func TestOneOpenNodeOfThree(t *testing.T) {
	t.Parallel()
	source, spec := securedSource(t)
	c := harness.StartCluster(t, 3, append(brokersLogIn("SCRAM-SHA-512", "inner"), noTrial, saslListener, aclsEnforced,
		harness.WithSetting("super.users", "User:broker"))...)
	open := c.RestartWith(t, 3, harness.WithSetting("listeners", "SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0"))
	harness.Eventually(t, "node 1 knows node 3", func() bool { return c.Nodes[1].Image().Revision() >= open.Image().Revision() })
	mirrors := c.Nodes[1].Mirrors()
	requireTooOpen(t, mirrors.Create(t.Context(), spec), "node 3: listener PLAINTEXT")
	must.NoError(t, mirrors.Create(t.Context(), mirrorconfig.Spec{Name: "m", Bootstrap: []string{source.Addr}}))
	_, err := mirrors.Alter(t.Context(), "m", mirror.Alteration{Bootstrap: spec.Bootstrap, ClientConfig: spec.ClientConfig})
	requireTooOpen(t, err, "node 3")
	_, err = mirrors.Reconnect(t.Context(), spec)
	requireTooOpen(t, err, "node 3")

	// Node 3 cannot respond, so it has to protect itself.
	c.Gates.HoldRequests(1, 3)
	spec.Name = "unasked"
	must.NoError(t, c.Nodes[1].Mirrors().Create(t.Context(), spec))
	c.Gates.Release(1, 3)
	harness.Receive(t, "the open node stops", open.Done())
	requireTooOpen(t, open.Health(), "node 3")
}

// TestJoinKeepsTheQuorumClosed covers the metadata ports, which a lone node opens for the second one.
func TestJoinKeepsTheQuorumClosed(t *testing.T) {
	t.Parallel()
	_, spec := securedSource(t)
	authority, token := storetest.NewAuthority(t), filepath.Join(t.TempDir(), "token")
	writeFile(t, token, "0123456789abcdef0123456789abcdef")
	certificates := []string{"metadata.ssl.keystore.location=" + authority.Certificate("127.0.0.1"),
		"metadata.ssl.truststore.location=" + authority.File}
	node := func(n *process.Node, settings ...string) *process.Node {
		n.Env = append(n.Env, "TIDEMARK_TOKEN_FILE="+token)
		return n.WithoutTrial().SetCommand("serve").Set("listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT", "authorizer=acl",
			"super.users=User:mirror", "sasl.jaas.config="+spec.ClientConfig["sasl.jaas.config"], "http.token.file="+token).Set(settings...)
	}
	first := node(newBinaryNode(t))
	first.StartReady()
	first.Run("mirror", "create", "m", "--source", spec.Bootstrap[0], "--source-config", clientFileOf(t, spec.ClientConfig))
	first.Run("mirror", "wait", "m")
	join := []string{"node.id=2", "metadata.join=" + first.HTTP}
	rejected := func(want string, settings ...string) {
		t.Helper()
		n := node(newBinaryNode(t), slices.Concat(join, settings)...)
		_, _, stderr := n.Command(n.Args...)
		requireTexts(t, stderr, want)
	}
	rejected("node 1: the metadata quorum requires no certificate")

	must.NoError(t, first.Stop())
	first.Set(certificates...).StartReady()
	rejected("node 2: the source's ACLs are not enforced", append(certificates, "authorizer=off")...)
	node(newBinaryNode(t), slices.Concat(join, certificates)...).StartReady()
}

func TestRestoredBackupNeedsASecuredNode(t *testing.T) {
	t.Parallel()
	_, spec := securedSource(t)
	n := newBinaryNode(t)
	n.SetCommand("standby", "--source", spec.Bootstrap[0], "--source-config", clientFileOf(t, spec.ClientConfig))
	n.StartReady()
	must.NoError(t, n.AwaitLog("more open than the mirror's source"), n.AwaitLog("topic found at the source"))
	n.Run("mirror", "wait", "standby")
	backup := filepath.Join(t.TempDir(), "backup")
	n.Run("cluster", "backup", backup)
	failOverWithoutUsers(t, n, "standby")
	n.Run("mirror", "delete", "standby", "--yes")
	must.NoError(t, n.Stop())
	n.WithoutTrial().SetCommand("serve").StartReady()
	must.NoError(t, n.Stop())

	n.Run("cluster", "restore", backup, "--data-dir", n.Dir, "--yes")
	_, _, stderr := n.Command(n.Args...)
	requireTexts(t, stderr, "mirror standby connects with credentials", "in listeners", "http.token.file")
}

func TestExternalEtcdMustRequireCredentials(t *testing.T) {
	t.Parallel()
	_, spec := securedSource(t)
	node := []harness.Option{noTrial, saslListener, aclsEnforced}
	closed := harness.StartBroker(t, append(startUsersEtcd(t), node...)...)
	must.NoError(t, closed.Mirrors().Create(t.Context(), spec))

	cfg := etcdserver.NewConfig()
	cfg.Dir, cfg.UnsafeNoFsync, cfg.ZapLoggerBuilder = t.TempDir(), true, etcdserver.NewZapLoggerBuilder(zap.NewNop())
	anyPort := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls, cfg.ListenClientUrls, cfg.AdvertiseClientUrls = anyPort, anyPort, anyPort, anyPort
	cfg.InitialCluster, cfg.EnableGRPCGateway = cfg.Name+"="+anyPort[0].String(), false
	store, err := etcdserver.StartEtcd(cfg)
	must.NoError(t, err)
	t.Cleanup(store.Close)
	harness.Receive(t, "etcd is ready", store.Server.ReadyNotify())
	// This etcd accepts any password, because its authentication is off.
	open := harness.StartBroker(t, append(node, harness.WithSetting("metadata", "etcd://"+store.Clients[0].Addr().String()),
		harness.WithSetting("metadata.username", "tidemark"), harness.WithSetting("metadata.password", "secret"))...)
	requireTooOpen(t, open.Mirrors().Create(t.Context(), spec), "the external etcd requires no credentials")
}

// failOverWithoutUsers expects the exit code for the source's users, which the node does not have.
func failOverWithoutUsers(t *testing.T, n *process.Node, name string) {
	t.Helper()
	if code, stdout, stderr := n.Command("mirror", "failover", name, "--yes"); code != 3 {
		t.Fatalf("the failover exits %d: %s%s", code, stdout, stderr)
	}
}
