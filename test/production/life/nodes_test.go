//go:build kafka

package life

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/operator/console"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// timeout bounds each wait, on a busy machine.
const timeout = 2 * time.Minute

// node is a process that takes all its settings from a file, which each start rewrites.
type node struct {
	*process.Node
	id       int
	settings map[string]string
	// etc is the directory of its configuration and certificates.
	etc string
}

// newNode returns a stopped node with a loopback address of its own.
func newNode(t *testing.T, id int) *node {
	n := &node{Node: process.NewNode(t, process.Binary(t, "life")), id: id, etc: t.TempDir()}
	n.LogFile = filepath.Join(t.ArtifactDir(), fmt.Sprintf("node-%d.log", id))
	n.Args = []string{"serve", "--config", n.file("server.properties")}
	n.settings = map[string]string{
		"node.id": fmt.Sprint(id), "log.dirs": n.Dir, "offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3",
		"metadata.peer.port": fmt.Sprint(ports.Free(t)), "metadata.client.port": fmt.Sprint(ports.Free(t)),
	}
	n.moveTo(fmt.Sprint("127.0.1.", id), "PLAINTEXT")
	return n
}

func (n *node) file(name string) string { return filepath.Join(n.etc, name) }

func (n *node) metadata(name string) string { return filepath.Join(n.Dir, "metadata", name) }

// moveTo changes the node's host for its next start.
func (n *node) moveTo(host, protocol string) {
	for _, address := range []*string{&n.Addr, &n.HTTP} {
		_, port, _ := net.SplitHostPort(*address)
		*address = net.JoinHostPort(host, port)
	}
	n.settings["listeners"] = protocol + "://" + n.Addr
	n.settings["http.listener"] = n.HTTP
	n.settings["metadata.host"] = host
}

// install replaces a file in one step, as a secret's volume does.
func (n *node) install(name, content string) {
	must.NoError(n.T, os.WriteFile(n.file(name)+".new", []byte(content), 0o600))
	must.NoError(n.T, os.Rename(n.file(name)+".new", n.file(name)))
}

func (n *node) saveSettings() {
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(n.settings)) {
		fmt.Fprintf(&text, "%s=%s\n", key, n.settings[key])
	}
	n.install("server.properties", text.String())
}

func (n *node) start() {
	n.saveSettings()
	n.MustStart()
}

func (n *node) stop() { must.NoError(n.T, n.Stop()) }

func (n *node) awaitInSync() {
	n.T.Helper()
	await.NoErrorEvery(n.T, 200*time.Millisecond, timeout, fmt.Sprint("node ", n.id, " is in sync"), func() error {
		if !n.Running() {
			n.T.Fatalf("node %d has exited: %s", n.id, n.LastLine())
		}
		return n.Probe("/insyncz")
	})
}

func (n *node) restart() {
	n.stop()
	n.start()
	n.awaitInSync()
}

// offline runs a cluster command on the stopped node's directories.
func (n *node) offline(command ...string) string {
	n.T.Helper()
	n.saveSettings()
	return n.Run(slices.Concat([]string{"cluster"}, command, []string{"--config", n.file("server.properties"), "--yes"})...)
}

// failToStart returns the error that ends the node's start.
func (n *node) failToStart() string {
	n.T.Helper()
	n.start()
	await.Within(n.T, timeout, "the start fails", func() bool { return !n.Running() })
	n.T.Logf("node %d: %s", n.id, n.LastLine())
	return n.LastLine()
}

// snapshot copies a directory of a stopped node, and returns the function that restores it.
func snapshot(t testing.TB, dir string) (restore func()) {
	saved := t.TempDir()
	must.NoError(t, process.CopyChanges(saved, dir))
	return func() { must.NoError(t, os.RemoveAll(dir), process.CopyChanges(dir, saved)) }
}

func (n *node) cluster() (c console.Cluster, err error) {
	out, err := n.Try("cluster", "status", "-o", "json")
	if err != nil {
		return c, err
	}
	return c, json.Unmarshal([]byte(out), &c)
}

// memberOf returns the id that cluster status shows for a node's member.
func (n *node) memberOf(other *node) string {
	c, err := n.cluster()
	must.NoError(n.T, err)
	for _, m := range c.Members {
		if strings.HasPrefix(m.Name+"-", fmt.Sprintf("node-%d-", other.id)) {
			return m.ID
		}
	}
	n.T.Fatalf("node %d has no member in %+v", other.id, c.Members)
	return ""
}

// eventually repeats a command until it succeeds.
func (n *node) eventually(args ...string) (out string) {
	n.T.Helper()
	await.NoErrorEvery(n.T, time.Second, timeout, "tidemark "+strings.Join(args, " "), func() (err error) {
		out, err = n.Try(args...)
		return err
	})
	return out
}

// setSeeds lists the nodes as each other's seeds, from their next start on.
func setSeeds(nodes ...*node) {
	var seeds []string
	for _, n := range nodes {
		seeds = append(seeds, n.HTTP)
	}
	for _, n := range nodes {
		n.settings["metadata.seeds"] = strings.Join(seeds, ",")
	}
}

// awaitWhole waits until the nodes are in sync, and are the quorum's voters.
func awaitWhole(nodes ...*node) {
	t := nodes[0].T
	t.Helper()
	for _, n := range nodes {
		n.awaitInSync()
	}
	await.NoErrorEvery(t, 200*time.Millisecond, timeout, "all nodes vote", func() error {
		c, err := nodes[0].cluster()
		if err != nil {
			return err
		}
		for _, m := range c.Members {
			if m.Learner || !m.Healthy || len(c.Members) != len(nodes) {
				return fmt.Errorf("the members are %+v", c.Members)
			}
		}
		return nil
	})
}
