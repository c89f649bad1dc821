//go:build linux

package process

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
)

// Timeout bounds a node's startup, its shutdown and each command, on a busy machine.
const Timeout = 5 * time.Minute

// Node is a Tidemark process with its data directory and addresses, which stay the same across restarts.
type Node struct {
	*Process
	T testing.TB
	// Dir is the data directory. Addr and HTTP are the host:port of the Kafka listener and the admin API.
	Dir, Addr, HTTP string
	// HTTPClient reaches the admin API; nil means http.DefaultClient.
	HTTPClient *http.Client
	// CLI is the binary that Command runs; empty means Bin.
	CLI string
}

// NewNode returns a stopped node with a temporary directory and free ports, and no arguments yet. It is
// killed when the test ends, and the end of its log is shown if the test has failed.
func NewNode(t testing.TB, bin string) *Node {
	t.Helper()
	root := t.TempDir()
	n := &Node{Process: &Process{Bin: bin, LogFile: filepath.Join(root, "tidemark.log")},
		T: t, Dir: filepath.Join(root, "data"), Addr: ports.Address(t), HTTP: ports.Address(t)}
	t.Cleanup(func() {
		if n.Kill(); t.Failed() {
			t.Logf("end of the log of the node at %s:\n%s", n.Addr, n.LogEnd(6000))
		}
	})
	return n
}

// SetCommand sets the arguments to a command (serve or standby) with the node's directory and addresses.
func (n *Node) SetCommand(command string, args ...string) *Node {
	n.Args = append([]string{command, "--data-dir", n.Dir, "--listen", n.Addr, "--http", n.HTTP}, args...)
	return n
}

// Set adds KEY=VALUE settings to the arguments.
func (n *Node) Set(settings ...string) *Node {
	for _, s := range settings {
		n.Args = append(n.Args, "--set", s)
	}
	return n
}

// MustStart starts the process and does not wait for it.
func (n *Node) MustStart() {
	n.T.Helper()
	if err := n.Start(); err != nil {
		n.T.Fatal(err)
	}
}

// StartReady starts the process and waits until it is ready.
func (n *Node) StartReady() {
	n.T.Helper()
	n.MustStart()
	n.AwaitReady()
}

// Ready requests /readyz once.
func (n *Node) Ready() error { return n.Probe("/readyz") }

// Probe requests a path of the admin API once, without a token, and requires status 200.
func (n *Node) Probe(path string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTP+path, nil)
	if err != nil {
		return err
	}
	resp, err := cmp.Or(n.HTTPClient, http.DefaultClient).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", path, resp.Status)
	}
	return nil
}

// AwaitReady waits for /readyz, and fails the test if the process exits first.
func (n *Node) AwaitReady() {
	n.T.Helper()
	await.NoError(n.T, Timeout, "the node at "+n.Addr+" is ready", func() error {
		if !n.Running() {
			n.T.Fatalf("the node exited: %s", n.LastLine())
		}
		return n.Ready()
	})
}

// AwaitLog waits until the process has logged one of the texts since it last started. If it exits
// first, the error holds its last line.
func (n *Node) AwaitLog(texts ...string) (err error) {
	n.T.Helper()
	await.NoError(n.T, Timeout, fmt.Sprintf("the node logs one of %q", texts), func() error {
		running, log := n.Running(), n.Output()
		for _, text := range texts {
			if strings.Contains(log, text) {
				return nil
			}
		}
		if running {
			return errors.New("not logged yet")
		}
		err = fmt.Errorf("the node exited with code %d: %s", n.ExitCode(), n.LastLine())
		return nil
	})
	return err
}

// Kill ends the process without a clean shutdown.
func (n *Node) Kill() { n.End(syscall.SIGKILL) }

// Stop shuts the process down and requires exit code 0. One that hangs is made to log its stacks.
func (n *Node) Stop() error {
	defer time.AfterFunc(Timeout, func() { n.Signal(syscall.SIGQUIT) }).Stop()
	if n.End(syscall.SIGTERM); n.ExitCode() != 0 {
		return fmt.Errorf("the node exited with code %d: %s", n.ExitCode(), n.LastLine())
	}
	return nil
}

// Command runs the CLI against the node, with the node's environment.
func (n *Node) Command(args ...string) (code int, stdout, stderr string) {
	n.T.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*Timeout)
	defer cancel()
	var out, errOut strings.Builder
	cmd := exec.CommandContext(ctx, cmp.Or(n.CLI, n.Bin), args...)
	cmd.Env = append(append(os.Environ(), "TIDEMARK_API=http://"+n.HTTP, "TIDEMARK_BOOTSTRAP="+n.Addr), n.Env...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &errOut, time.Second
	if err := cmd.Run(); cmd.ProcessState == nil || ctx.Err() != nil {
		return -1, out.String(), fmt.Sprintf("%s\nthe command did not finish: %v", &errOut, err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errOut.String()
}

// Try returns a command's standard output. Unless it exits with 0, the error holds all that it printed.
func (n *Node) Try(args ...string) (string, error) {
	n.T.Helper()
	code, stdout, stderr := n.Command(args...)
	if code != 0 {
		return stdout, fmt.Errorf("tidemark %s: exit code %d\n%s%s", strings.Join(args, " "), code, stdout, stderr)
	}
	return stdout, nil
}

// Run is Try for a command that must succeed.
func (n *Node) Run(args ...string) string {
	n.T.Helper()
	stdout, err := n.Try(args...)
	if err != nil {
		n.T.Fatal(err)
	}
	return stdout
}
