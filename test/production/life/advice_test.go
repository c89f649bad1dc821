//go:build kafka

package life

import (
	"context"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/authtest"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// trio is a cluster whose last node is harmed.
type trio struct {
	t           *testing.T
	nodes       []*node
	first, last *node
	written     int
}

func startTrio(t *testing.T) *trio {
	c := &trio{t: t, nodes: []*node{newNode(t, 1), newNode(t, 2), newNode(t, 3)}}
	c.first, c.last = c.nodes[0], c.nodes[2]
	setSeeds(c.nodes...)
	for _, n := range c.nodes {
		n.start()
	}
	awaitWhole(c.nodes...)
	c.first.Run("topic", "create", "orders", "-p", "3", "-r", "3", "-c", "min.insync.replicas=2")
	c.write()
	return c
}

func (c *trio) write() {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	records := []*kgo.Record{{Topic: "orders"}, {Topic: "orders", Partition: 1}, {Topic: "orders", Partition: 2}}
	must.NoError(c.t, kclient.Produce(ctx, c.first.Addr, records, kclient.Partitioned()))
	c.written += len(records)
}

func (c *trio) stopAll() {
	for _, n := range c.nodes {
		n.Kill()
	}
}

func (c *trio) requireWhole() {
	c.t.Helper()
	awaitWhole(c.nodes...)
	c.write()
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	records, err := kclient.Read(ctx, c.last.Addr, kclient.Written, []string{"orders"})
	if err != nil || len(records) != c.written {
		c.t.Fatalf("the topic has %d of %d records: %v", len(records), c.written, err)
	}
}

// advised returns what a message has for the groups of a pattern, which it must match.
func advised(t testing.TB, message, pattern string) []string {
	t.Helper()
	found := regexp.MustCompile(pattern).FindStringSubmatch(message)
	if found == nil {
		t.Fatalf("the error does not advise %q: %s", pattern, message)
	}
	return found[1:]
}

// fails requires that the last node's start ends with the advice.
func (c *trio) fails(pattern string) []string {
	c.t.Helper()
	return advised(c.t, c.last.failToStart(), pattern)
}

const removeAndRejoin = `tidemark cluster remove (\w+) .*tidemark cluster rejoin`

func (c *trio) replaceMember(id string) {
	if id == "MEMBER" {
		id = c.first.memberOf(c.last)
	}
	c.first.eventually("cluster", "remove", id, "--yes")
	c.last.offline("rejoin")
}

// resetQuorum makes the first node the only member, and prepares the others to join it.
func (c *trio) resetQuorum() {
	c.first.offline("reset")
	c.first.start()
	c.nodes[1].offline("rejoin")
	c.nodes[1].start()
	c.last.offline("rejoin")
}

func (c *trio) overwrite(file, content string) {
	must.NoError(c.t, os.WriteFile(file, []byte(content), 0o600))
}

func wrongSetting(key, value, advice string) func(*trio) {
	return func(c *trio) {
		right := maps.Clone(c.last.settings)
		c.last.settings[key] = value
		c.fails(advice)
		c.last.settings = right
	}
}

func portTaken(address func(*node) string, advice string) func(*trio) {
	return func(c *trio) {
		l, err := net.Listen("tcp", address(c.last))
		must.NoError(c.t, err)
		defer l.Close()
		c.fails(advice)
	}
}

// secondDirectory adds a log directory with one file.
func secondDirectory(name, content, advice string) func(*trio) {
	return func(c *trio) {
		dir := c.t.TempDir()
		must.NoError(c.t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		c.overwrite(filepath.Join(dir, name), content)
		wrongSetting("log.dirs", c.last.Dir+","+dir, advice)(c)
	}
}

const otherID = "AAAAAAAAAAAAAAAAAAAAAg"

// Each fault begins with the last node stopped, and follows the advice up to that node's next start.
var startFaults = []struct {
	name string
	run  func(*trio)
}{
	{"restored snapshot", func(c *trio) {
		restore := snapshot(c.t, c.last.Dir)
		c.last.start()
		c.requireWhole()
		c.last.Kill()
		restore()
		c.replaceMember(c.fails(removeAndRejoin)[0])
	}},
	{"removed member", func(c *trio) {
		c.first.eventually("cluster", "remove", c.first.memberOf(c.last), "--yes")
		c.fails("was removed.*tidemark cluster rejoin")
		c.last.offline("rejoin")
	}},
	{"lost member data", func(c *trio) {
		must.NoError(c.t, os.RemoveAll(c.last.metadata("etcd")))
		c.replaceMember(c.fails(removeAndRejoin)[0])
	}},
	{"lost metadata directory", func(c *trio) {
		must.NoError(c.t, os.RemoveAll(c.last.metadata("")))
		c.last.start() // it keeps trying
		must.NoError(c.t, c.last.AwaitLog("tidemark cluster remove"))
		c.first.eventually("cluster", "remove", advised(c.t, c.last.Output(), `tidemark cluster remove (\w+)`)[0], "--yes")
	}},
	{"damaged member file", func(c *trio) {
		c.overwrite(c.last.metadata("member.json"), "{")
		c.replaceMember(c.fails(removeAndRejoin)[0])
	}},
	{"damaged database", func(c *trio) {
		c.overwrite(c.last.metadata("etcd/member/snap/db"), strings.Repeat("x", 1<<16))
		c.replaceMember(c.fails(removeAndRejoin)[0])
	}},
	{"lost raft log", func(c *trio) {
		must.NoError(c.t, os.RemoveAll(c.last.metadata("etcd/member/wal")))
		c.replaceMember(c.fails(removeAndRejoin)[0])
	}},
	{"empty disk", func(c *trio) {
		must.NoError(c.t, os.RemoveAll(c.last.Dir))
		c.last.start() // it keeps trying
		must.NoError(c.t, c.last.AwaitLog("tidemark cluster replace 3"))
		c.first.eventually("cluster", "replace", "3", "--yes")
	}},
	{"metadata of another cluster", func(c *trio) {
		stranger := newNode(c.t, 3)
		stranger.LogFile += ".stranger"
		stranger.start()
		stranger.awaitInSync()
		stranger.stop()
		wrongSetting("metadata.dir", stranger.metadata(""), "correct metadata.dir")(c)
	}},
	{"metadata of another node", func(c *trio) {
		dir := c.t.TempDir()
		c.overwrite(filepath.Join(dir, "NAME"), "node-7\n")
		wrongSetting("metadata.dir", dir, "use another directory")(c)
	}},
	{"directory in use", func(c *trio) {
		c.last.start()
		c.last.awaitInSync()
		code, _, message := c.last.Command("serve", "--node-id", "3", "--data-dir", c.last.Dir,
			"--listen", "127.0.0.1:0", "--http", "127.0.0.1:0")
		advised(c.t, fmt.Sprint(code, message), "(?s)^1.*stop that one")
		c.last.stop()
	}},
	{"lost identity", func(c *trio) {
		file := filepath.Join(c.last.Dir, "meta.properties")
		must.NoError(c.t, os.Remove(file))
		c.fails("recreate its four lines")
		identity := "version=1\ncluster.id=%s\nnode.id=3\ndirectory.id=%s\n"
		c.overwrite(file, fmt.Sprintf(identity, otherID, otherID))
		cluster := c.fails(`store holds cluster ([\w-]{22})`)[0]
		c.overwrite(file, fmt.Sprintf(identity, cluster, otherID))
		directory := c.fails(`belongs to data directory ([\w-]{22})`)[0]
		c.overwrite(file, fmt.Sprintf(identity, cluster, directory))
	}},
	{"another node id", wrongSetting("node.id", "4", "start with --node-id 3")},
	{"another cluster id", wrongSetting("cluster.id", otherID, "unset cluster.id")},
	{"address of another machine", wrongSetting("metadata.host", "192.0.2.1", "set metadata.host")},
	{"directory of another cluster", secondDirectory("meta.properties",
		"version=1\nnode.id=3\ncluster.id="+otherID+"\ndirectory.id="+otherID+"\n", "take it out of log.dirs")},
	{"directory of another program", secondDirectory("photos-2026/a", "", "give an empty directory")},
	{"directory of Kafka", secondDirectory("__cluster_metadata-0/a", "", "a directory outside it")},
	{"Kafka port taken", portTaken(func(n *node) string { return n.Addr }, "stop that one")},
	{"HTTP port taken", portTaken(func(n *node) string { return n.HTTP }, "stop that one")},
	{"peer port taken", portTaken(func(n *node) string {
		return n.settings["metadata.host"] + ":" + n.settings["metadata.peer.port"]
	}, "free the port")},
	{"metadata of all nodes restored", func(c *trio) {
		c.stopAll()
		var restores []func()
		for _, n := range c.nodes {
			restores = append(restores, snapshot(c.t, n.metadata("")))
			n.start()
		}
		c.requireWhole()
		for i, n := range c.nodes {
			n.stop()
			restores[i]()
		}
		c.first.start()
		c.nodes[1].start()
		must.NoError(c.t, c.first.AwaitLog("METADATA_WENT_BACK"))
		advised(c.t, c.first.Output(), "METADATA_WENT_BACK.*stop all nodes.*tidemark cluster reset.*tidemark cluster rejoin")
		c.stopAll()
		c.resetQuorum()
	}},
	{"TLS turned on", func(c *trio) {
		ca := authtest.NewCA(c.t)
		for _, n := range c.nodes {
			own := ca.Issue("node", time.Hour, n.settings["metadata.host"])
			n.settings["metadata.ssl.keystore.location"] = authtest.File(c.t, own.CertPEM()+own.KeyPEM())
			n.settings["metadata.ssl.truststore.location"] = authtest.File(c.t, ca.CertPEM())
		}
		c.fails("stop all nodes.*tidemark cluster reset.*tidemark cluster rejoin")
		c.stopAll()
		c.resetQuorum()
	}},
}

func TestAdviceLeadsToARunningNode(t *testing.T) {
	for _, f := range startFaults {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			c := startTrio(t)
			c.last.stop()
			f.run(c)
			c.last.start()
			c.requireWhole()
		})
	}
}
