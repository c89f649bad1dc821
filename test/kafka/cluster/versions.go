//go:build kafka

package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Version is a release of Apache Kafka. Versions can be compared with < and >.
type Version string

// The releases that fetch-kafka can download.
const (
	V21    Version = "2.1"
	V28    Version = "2.8"
	V39    Version = "3.9"
	Latest Version = "4.4"
)

var smallJVM = []string{"-Xmx512m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"}

// EachVersion runs a subtest for each version in the space-separated
// TIDEMARK_KAFKA_VERSIONS, or for Latest if that is unset.
func EachVersion(t *testing.T, test func(*testing.T, Version)) {
	t.Helper()
	for v := range strings.FieldsSeq(cmp.Or(os.Getenv("TIDEMARK_KAFKA_VERSIONS"), string(Latest))) {
		t.Run(v, func(t *testing.T) { test(t, Version(v)) })
	}
}

// libs returns the directory that holds the version's jars.
func (v Version) libs(tb testing.TB) string {
	if v == Latest {
		return Libs(tb)
	}
	dir := filepath.Join(Libs(tb), "..", string(v))
	if _, err := os.Stat(dir); err != nil {
		tb.Errorf("no jars for Kafka %s (run `make kafka-versions`): %v", v, err)
	}
	return dir
}

// java returns a command that runs a class of the brokers' version.
func (c *Cluster) java(options []string, class string, args ...string) *exec.Cmd {
	classPath := filepath.Join(c.opts.Version.libs(c.tb), "*") + ":" + filepath.Join(Libs(c.tb), "tidemark-load.jar") // for our broker plugins
	return jvm(context.Background(), classPath, options, class, args...)
}

func (o *Options) applyVersionDefaults() {
	o.Version = cmp.Or(o.Version, Latest)
	o.ZooKeeper = o.ZooKeeper || o.Version < V39
	if len(o.Users) > 0 {
		o.Listener = cmp.Or(o.Listener, "SASL_PLAINTEXT")
	}
}

// adaptProps adds security and ZooKeeper settings to those of an open KRaft node.
func (c *Cluster) adaptProps(id int, props map[string]string) {
	if len(c.opts.Users) > 0 {
		jaas := "org.apache.kafka.common.security.plain.PlainLoginModule required"
		for _, user := range slices.Sorted(maps.Keys(c.opts.Users)) {
			jaas += fmt.Sprintf(" user_%s=%q", user, c.opts.Users[user])
		}
		props["sasl.enabled.mechanisms"] = "PLAIN"
		props["listener.name.client.plain.sasl.jaas.config"] = jaas + ";"
	}
	if c.opts.Authorizer {
		props["authorizer.class.name"] = c.authorizerClass()
		props["super.users"] = "User:admin;User:ANONYMOUS"
	}
	if c.opts.ZooKeeper && id != controllerID {
		for _, key := range []string{"node.id", "process.roles", "controller.listener.names", "controller.quorum.voters"} {
			delete(props, key)
		}
		props["broker.id"] = fmt.Sprint(id)
		props["zookeeper.connect"] = c.zooKeeper
		props["zookeeper.connection.timeout.ms"] = fmt.Sprint(startWait.Milliseconds())
		props["zookeeper.session.timeout.ms"] = "18000"
	}
}

func (c *Cluster) authorizerClass() string {
	switch {
	case c.opts.Version == V21:
		return "kafka.security.auth.SimpleAclAuthorizer"
	case c.opts.ZooKeeper:
		return "kafka.security.authorizer.AclAuthorizer"
	}
	return "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
}

// writeProps writes the node's server.properties.
func (n *Node) writeProps() error {
	var text strings.Builder
	for k, v := range n.props {
		fmt.Fprintf(&text, "%s=%s\n", k, v)
	}
	return os.WriteFile(n.propsFile(), []byte(text.String()), 0o644)
}

// AdminBootstrap returns the first broker's internal listener, which needs no authentication and no ACLs.
func (c *Cluster) AdminBootstrap() string {
	return fmt.Sprintf("%s:%d", c.at(1).Host, c.Node(1).Internal)
}

// Upgrade restarts the brokers one by one on their data, with the given
// version and changed settings. An empty value removes a setting.
func (c *Cluster) Upgrade(v Version, changes map[string]string) {
	c.tb.Helper()
	c.opts.Version = v
	for _, n := range c.nodes[:c.opts.Brokers] {
		c.reconfigure(n, changes)
	}
	c.awaitBrokers()
}

func (c *Cluster) reconfigure(n *Node, changes map[string]string) {
	c.tb.Helper()
	c.Stop(n.ID)
	if c.opts.Authorizer {
		n.props["authorizer.class.name"] = c.authorizerClass()
	}
	for key, value := range changes {
		if n.props[key] = value; value == "" {
			delete(n.props, key)
		}
	}
	if err := n.writeProps(); err != nil {
		c.tb.Fatal(err)
	}
	c.Restart(n.ID)
}
