//go:build deploy

// Package deploy_test runs what deploy/ and `make dist` ship, as far as that is possible
// without a container engine or systemd.
package deploy_test

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const (
	root     = "../../.."
	patience = 2 * time.Minute
)

func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	return output(t, exec.Command(name, args...))
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	must.NoError(t, err)
	return string(data)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must.NoError(t, os.WriteFile(path, []byte(text), 0o440))
}

func start(t *testing.T, p *process.Process) *process.Process {
	t.Helper()
	p.LogFile = filepath.Join(t.TempDir(), "log")
	must.NoError(t, p.Start())
	t.Cleanup(func() {
		if p.End(syscall.SIGKILL); t.Failed() {
			t.Logf("%s %v:\n%s", p.Bin, p.Args, p.LogEnd(2000))
		}
	})
	return p
}

// awaitProtected waits until a node is ready, and checks that its API demands a token.
func awaitProtected(t *testing.T, n *process.Node) {
	t.Helper()
	n.AwaitReady()
	response, err := http.Get("http://" + n.HTTP + "/api/v1/mirrors")
	must.NoError(t, err)
	if response.Body.Close(); response.StatusCode != http.StatusUnauthorized {
		t.Errorf("without a token: %s", response.Status)
	}
}

func produce(t *testing.T, n *process.Node, topic, line string) {
	t.Helper()
	cmd := exec.Command("kcat", "-P", "-b", n.Addr, "-t", topic, "-p", "0")
	cmd.Stdin = strings.NewReader(line + "\n")
	output(t, cmd)
}

// mirrorSource starts a source with one record and waits until n has copied it.
func mirrorSource(t *testing.T, n *process.Node) *process.Node {
	t.Helper()
	source := process.NewNode(t, n.Bin).SetCommand("serve")
	source.StartReady()
	source.Run("topic", "create", "orders", "--partitions", "3")
	produce(t, source, "orders", "before")
	n.Run("mirror", "create", "standby", "--source", source.Addr)
	n.Run("mirror", "wait", "standby")
	return source
}

func failOver(t *testing.T, n, source *process.Node) {
	t.Helper()
	source.End(syscall.SIGKILL)
	n.Run("mirror", "failover", "standby", "--yes")
	produce(t, n, "orders", "after")
	if got := run(t, "kcat", "-C", "-e", "-b", n.Addr, "-t", "orders", "-f", "%o %s,"); got != "0 before,1 after," {
		t.Errorf("after the failover: %q", got)
	}
}
