//go:build kafka

package production

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// User is a SCRAM user of both clusters.
type User string

// The users of a site with Profile.Shape.
const (
	Admin      User = "admin"  // a super user, unless the platform has none
	App        User = "app"    // may use all topics, groups and transactional ids
	MirrorUser User = "mirror" // has only the ACLs that the manual lists for a mirror
)

const mechanism = "SCRAM-SHA-512"

func (u User) password() string { return string(u) + "-secret" }

func (u User) login() string {
	const module = "org.apache.kafka.common.security.scram.ScramLoginModule"
	return fmt.Sprintf("%s required username=%q password=%q;", module, u, u.password())
}

func (u User) allow() *kadm.ACLBuilder {
	return kadm.NewACLs().Allow("User:" + string(u)).ResourcePatternType(kadm.ACLPatternLiteral)
}

// ClientFile writes a user's client properties, which are valid at both clusters, and returns the file's name.
func (s *Site) ClientFile(u User) string { return authtest.File(s.t, s.clientProperties(u)) }

func (s *Site) clientProperties(u User) string {
	if !s.Shape {
		return "security.protocol=PLAINTEXT\n"
	}
	return fmt.Sprintf("security.protocol=SASL_SSL\nsasl.mechanism=%s\nsasl.jaas.config=%s\n"+
		"ssl.truststore.location=%s\nssl.truststore.password=%s\n", mechanism, u.login(), s.ca.JKS(), authtest.StorePassword)
}

// ClientOptions is ClientFile for franz-go.
func (s *Site) ClientOptions(u User) []kgo.Opt {
	if !s.Shape {
		return nil
	}
	login := scram.Auth{User: string(u), Pass: u.password()}
	return []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: s.roots()}), kgo.SASL(login.AsSha512Mechanism())}
}

func (s *Site) roots() *x509.CertPool {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.ca.CertPEM()))
	return roots
}

func (s *Site) listenerSettings() map[string]string {
	return map[string]string{
		"ssl.keystore.location": s.ca.Issue("broker", 24*time.Hour, "127.0.0.1").JKS(),
		"ssl.keystore.password": authtest.StorePassword, "ssl.key.password": authtest.KeyPassword,
		"ssl.truststore.location": s.ca.JKS(), "ssl.truststore.password": authtest.StorePassword,
		"sasl.enabled.mechanisms": mechanism,
	}
}

func (s *Site) secureKafka(o *cluster.Options) {
	o.Listener, o.Authorizer = "SASL_SSL", true
	maps.Copy(o.Props, s.listenerSettings())
	for _, listener := range []string{"client", "distant"} {
		o.Props["listener.name."+listener+".scram-sha-512.sasl.jaas.config"] = Admin.login()
	}
	for _, u := range []User{Admin, App, MirrorUser} {
		o.FormatArgs = append(o.FormatArgs, "--add-scram", fmt.Sprintf("%s=[name=%s,password=%s]", mechanism, u, u.password()))
	}
}

func (s *Site) grant() {
	all := []*kadm.ACLBuilder{
		App.allow().Topics("*").Groups("*").TransactionalIDs("*").Operations(kadm.OpAll),
		MirrorUser.allow().Topics("*").Operations(kadm.OpRead, kadm.OpDescribeConfigs),
		MirrorUser.allow().Groups("*").Clusters().Operations(kadm.OpDescribe, kadm.OpDescribeConfigs),
		MirrorUser.allow().TransactionalIDs("*").Operations(kadm.OpDescribe),
	}
	if p := s.Platform; p != nil && p.AdminOnCluster != nil {
		all = append(all, Admin.allow().Clusters().Operations(p.AdminOnCluster...),
			Admin.allow().Topics("*").Groups("*").TransactionalIDs("*").Operations(kadm.OpAll))
	}
	for _, acls := range all {
		results, err := s.admin.CreateACLs(s.t.Context(), acls)
		must.NoError(s.t, err)
		for _, r := range results {
			must.NoError(s.t, r.Err)
		}
	}
}

func (s *Site) secureNode(n *process.Node, settings map[string]string) {
	maps.Copy(settings, s.listenerSettings())
	maps.Copy(settings, map[string]string{
		"listeners": "SASL_SSL://" + n.Addr, "sasl.jaas.config": Admin.login(), "sasl.mechanism.inter.broker.protocol": mechanism,
		"authorizer": "acl", "super.users": "User:" + string(Admin),
	})
	n.Env = append(n.Env, "TIDEMARK_COMMAND_CONFIG="+s.ClientFile(Admin))
}

// addUsers gives the standby the passwords, which Kafka does not disclose.
func (s *Site) addUsers() {
	for _, u := range []User{App, MirrorUser} {
		s.Run("user", "add", string(u), "--password-file", authtest.File(s.t, u.password()))
	}
}
