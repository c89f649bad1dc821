// Package readiness tests the readiness signal in both directions: it fails whenever an application would, and
// it is silent during routine events. Both clusters are Tidemark nodes with TLS, SCRAM and ACLs.
package readiness

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/testkit/authtest"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

const year = 365 * 24 * time.Hour

// node is one cluster.
type node struct {
	*harness.Broker
	site      *site
	dir, keys string
	settings  map[string]string
}

// site is a source, its standby and an application.
type site struct {
	t               *testing.T
	ca              *authtest.Identity
	source, standby *node
	hookFault       string
	// The application's user, topic, group and further options.
	user, topic, group string
	options            []kgo.Opt
}

func newCA(t *testing.T, validity time.Duration) *authtest.Identity {
	return authtest.NewCAWith(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(validity) })
}

func login(user, password string) string {
	return fmt.Sprintf(`org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;`, user,
		password)
}

// startSite returns once the check has no finding.
func startSite(t *testing.T) *site {
	s := &site{t: t, ca: newCA(t, year), user: "app", topic: "orders", group: "billing"}
	hook := filepath.Join(t.TempDir(), "hook")
	s.hookFault = hook + ".sh"
	// A file that this process has open for writing could not be run.
	must.NoError(s.t, exec.Command("install", "-m755", authtest.File(t, "#!/bin/sh\n. \"$0.sh\"\n"), hook).Run())
	s.setHook("true")
	s.source = s.startNode(nil)
	address := ports.Address(t)
	s.standby = s.startNode(map[string]string{
		"listeners": "APP://" + address, "mirror.route.hook": hook, "mirror.route.addresses": address,
		"mirror.metadata.refresh.ms": "100", "mirror.config.sync.ms": "100", "mirror.group.sync.ms": "100",
		"mirror.acl.sync.ms":   "100",
		"mirror.scram.sync.ms": "100", "mirror.fetch.max.wait.ms": "50", "mirror.retry.backoff.max.ms": "200",
		"mirror.check.accept": "one-replica,disk", // the machine's free space is not the subject
	})
	s.source.createTopic(s.topic)
	s.source.addACLs(allow("app").Topics(s.topic).Groups(s.group).TransactionalIDs("*").Operations(kadm.OpAll))
	s.source.addACLs(allow("mirror").Topics("*").Operations(kadm.OpRead, kadm.OpDescribeConfigs))
	s.source.addACLs(allow("mirror").Groups(s.group).Clusters().Operations(kadm.OpDescribe, kadm.OpDescribeConfigs))
	s.source.addACLs(allow("mirror").TransactionalIDs("*").Operations(kadm.OpDescribe))
	must.NoError(s.t, s.runApplication(s.source, "first", "first", harness.Patience))
	m := s.standby.Mirrors()
	must.NoError(s.t, m.Create(t.Context(), mirrorconfig.Spec{
		Name: "m", Bootstrap: []string{s.source.Addr}, ClientConfig: s.mirrorProperties("secret"),
	}))
	must.NoError(s.t, m.Start(t.Context(), "m"))
	s.awaitNoFinding()
	return s
}

func (s *site) setHook(script string) {
	must.NoError(s.t, os.WriteFile(s.hookFault, []byte(script), 0o600))
}

func (s *site) mirrorProperties(password string) map[string]string {
	return map[string]string{"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-256",
		"sasl.jaas.config": login("mirror", password), "ssl.truststore.certificates": s.ca.CertPEM(),
		"ssl.truststore.type": "PEM"}
}

func (s *site) alter(a mirror.Alteration) {
	_, err := s.standby.Mirrors().Alter(s.t.Context(), "m", a)
	must.NoError(s.t, err)
}

func (s *site) setMirror(key, value string) {
	s.alter(mirror.Alteration{Settings: map[string]string{key: value}})
}

func (s *site) startNode(settings map[string]string) *node {
	n := &node{site: s, dir: s.t.TempDir(), keys: authtest.File(s.t, "")}
	n.settings = map[string]string{
		"listeners": "APP://" + ports.Address(s.t), "listener.security.protocol.map": "APP:SASL_SSL",
		"inter.broker.listener.name": "APP",
		"ssl.keystore.location":      n.keys, "ssl.truststore.location": authtest.File(s.t, s.ca.CertPEM()),
		"sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
		"sasl.jaas.config": login("admin", "secret"), "authorizer": "acl", "super.users": "User:admin",
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "log.dir.reserve.bytes": "0",
	}
	maps.Copy(n.settings, settings)
	n.renew()
	n.restart()
	for _, user := range []string{"app", "mirror"} {
		n.setPassword(user, "secret")
	}
	return n
}

// restart applies pairs of keys and values.
func (n *node) restart(changes ...string) {
	for i := 0; i < len(changes); i += 2 {
		n.settings[changes[i]] = changes[i+1]
	}
	if n.Broker != nil {
		n.Stop(n.site.t)
	}
	options := []harness.Option{harness.WithDir(n.dir)}
	for key, value := range n.settings {
		options = append(options, harness.WithSetting(key, value))
	}
	n.Broker = harness.StartBroker(n.site.t, options...)
}

func (n *node) install(id *authtest.Identity) {
	must.NoError(n.site.t, os.Rename(authtest.File(n.site.t, id.KeyPEM()+id.CertPEM()), n.keys))
}

func (n *node) renew() { n.install(n.site.ca.Issue("node", year, "127.0.0.1")) }

func (n *node) connect(options ...kgo.Opt) *kgo.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(n.site.ca.CertPEM()))
	cl, err := kclient.Open(n.Addr, append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.UnknownTopicRetries(4), // franz-go's default, so that a missing topic fails the application
		kgo.MetadataMinAge(50*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))...)
	must.NoError(n.site.t, err)
	return cl
}

func (n *node) admin() *kadm.Client {
	cl := n.connect(kgo.SASL(scram.Auth{User: "admin", Pass: "secret"}.AsSha512Mechanism()))
	n.site.t.Cleanup(cl.Close)
	return kadm.NewClient(cl)
}

func (n *node) createTopic(name string) {
	_, err := n.admin().CreateTopic(n.site.t.Context(), 1, 1, nil, name)
	must.NoError(n.site.t, err)
}

func (n *node) setPassword(user, password string) {
	set := []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}}
	results, err := n.admin().AlterUserSCRAMs(n.site.t.Context(), nil, set)
	must.NoError(n.site.t, err, results.Error())
}

func (n *node) removeUser(user string) {
	results, err := n.admin().AlterUserSCRAMs(n.site.t.Context(),
		[]kadm.DeleteSCRAM{{User: user, Mechanism: kadm.ScramSha256}}, nil)
	must.NoError(n.site.t, err, results.Error())
}

func allow(user string) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + user).AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
}

func deny(user string) *kadm.ACLBuilder {
	return kadm.NewACLs().Deny("User:" + user).DenyHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
}

func (n *node) addACLs(b *kadm.ACLBuilder) {
	results, err := n.admin().CreateACLs(n.site.t.Context(), b)
	must.NoError(n.site.t, err)
	for _, r := range results {
		must.NoError(n.site.t, r.Err)
	}
}

func (n *node) removeACLs(b *kadm.ACLBuilder) {
	_, err := n.admin().DeleteACLs(n.site.t.Context(), b)
	must.NoError(n.site.t, err)
}

// runApplication writes one value in a transaction, and reads in its group until it finds the wanted one.
// It commits only the first record, so every run reads all later ones again.
func (s *site) runApplication(n *node, write, want string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	defer cancel()
	cl := n.connect(append([]kgo.Opt{kgo.SASL(scram.Auth{User: s.user, Pass: "secret"}.AsSha256Mechanism()), kgo.WithContext(ctx),
		kgo.TransactionalID("writer"), kgo.ConsumerGroup(s.group), kgo.ConsumeTopics(s.topic), kgo.DisableAutoCommit()},
		s.options...)...)
	defer cl.Close()
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: s.topic, Value: []byte(write)}).FirstErr(); err != nil {
		return err
	}
	if err := cl.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	for {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for _, r := range fetches.Records() {
			if string(r.Value) == want {
				return cl.CommitRecords(ctx, &kgo.Record{Topic: s.topic, LeaderEpoch: -1})
			}
		}
	}
}
