//go:build deploy

// Package deploy_test runs what deploy/ and `make dist` ship, as far as that is possible
// without a container engine or systemd.
package deploy_test

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/testkit/await"
	"tidemark/test/process"
)

const (
	root     = "../.."
	patience = 2 * time.Minute
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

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
	must(t, err)
	return string(data)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(text), 0o440))
}

func freePorts(t *testing.T, n int) (ports []string) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		must(t, err)
		defer l.Close()
		ports = append(ports, strconv.Itoa(l.Addr().(*net.TCPAddr).Port))
	}
	return ports
}

func start(t *testing.T, p *process.Process) *process.Process {
	t.Helper()
	p.LogFile = filepath.Join(t.TempDir(), "log")
	must(t, p.Start())
	t.Cleanup(func() {
		if p.End(syscall.SIGKILL); t.Failed() {
			t.Logf("%s %v:\n%s", p.Bin, p.Args, p.LogEnd(2000))
		}
	})
	return p
}

// node is a running Tidemark and the way to reach it.
type node struct {
	*process.Process
	kafka, http, tokenFile string
}

func (n node) awaitReady(t *testing.T) {
	t.Helper()
	await.NoError(t, patience, n.http+" is ready", func() error {
		if !n.Running() {
			t.Fatal("the node exited")
		}
		return process.Ready(http.DefaultClient, n.http)
	})
	if n.tokenFile == "" {
		return
	}
	response, err := http.Get("http://" + n.http + "/api/v1/mirrors")
	must(t, err)
	if response.Body.Close(); response.StatusCode != http.StatusUnauthorized {
		t.Errorf("without a token: %s", response.Status)
	}
}

func (n node) admin(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command(n.Bin, append(args, "--api", "http://"+n.http, "--token-file", n.tokenFile)...)
	cmd.Dir = "/"
	return output(t, cmd)
}

func (n node) produce(t *testing.T, topic, line string) {
	t.Helper()
	cmd := exec.Command("kcat", "-P", "-b", n.kafka, "-t", topic, "-p", "0")
	cmd.Stdin = strings.NewReader(line + "\n")
	output(t, cmd)
}

// mirrorSource starts a source with one record and waits until n has copied it.
func (n node) mirrorSource(t *testing.T) node {
	t.Helper()
	ports := freePorts(t, 2)
	source := node{kafka: "127.0.0.1:" + ports[0], http: "127.0.0.1:" + ports[1]}
	source.Process = start(t, &process.Process{Bin: n.Bin, Args: []string{"serve", "--data-dir", t.TempDir(), "--listen", source.kafka, "--http", source.http}})
	source.awaitReady(t)
	run(t, n.Bin, "topic", "create", "orders", "--partitions", "3", "--bootstrap", source.kafka)
	source.produce(t, "orders", "before")
	n.admin(t, "mirror", "create", "standby", "--source", source.kafka)
	n.admin(t, "mirror", "wait", "standby")
	return source
}

func (n node) failOver(t *testing.T, source node) {
	t.Helper()
	source.End(syscall.SIGKILL)
	n.admin(t, "mirror", "failover", "standby", "--yes")
	n.produce(t, "orders", "after")
	if got := run(t, "kcat", "-C", "-e", "-b", n.kafka, "-t", "orders", "-f", "%o %s,"); got != "0 before,1 after," {
		t.Errorf("after the failover: %q", got)
	}
}
