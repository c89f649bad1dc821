package haproxy

import (
	"bufio"
	"encoding/csv"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
)

const timeout = 30 * time.Second

// serve responds to each line with its name, until stop is called.
func serve(t *testing.T, name string) (address string, stop func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var work sync.WaitGroup
	work.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			work.Go(func() {
				defer c.Close()
				for lines := bufio.NewScanner(c); lines.Scan(); {
					fmt.Fprintln(c, name)
				}
			})
		}
	})
	t.Cleanup(func() { l.Close(); work.Wait() })
	return l.Addr().String(), func() { l.Close() }
}

type site struct {
	*Proxy
	address               string
	stopSource, stopFirst func()
}

func startSite(t *testing.T) *site {
	source, stopSource := serve(t, "source")
	first, stopFirst := serve(t, "node 1")
	second, _ := serve(t, "node 2")
	address := ports.Address(t)
	return &site{Start(t, "dr.1", []Route{{Listen: address, Source: []string{source}, Standby: []string{first, second}}}), address, stopSource, stopFirst}
}

func (s *site) dial() net.Conn {
	c, err := net.Dial("tcp", s.address)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	return c
}

// peer returns who responds on a connection, or "closed".
func peer(c net.Conn) string {
	_ = c.SetDeadline(time.Now().Add(timeout))
	var line string
	_, err := fmt.Fprintln(c, "who")
	if err == nil {
		line, err = bufio.NewReader(c).ReadString('\n')
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "silent"
	case err != nil:
		return "closed"
	}
	return strings.TrimSpace(line)
}

func expect(t *testing.T, c net.Conn, want string) {
	t.Helper()
	if got := peer(c); got != want {
		t.Fatalf("the connection's peer is %q, want %q", got, want)
	}
}

func TestMoveClosesOldConnectionsOnly(t *testing.T) {
	s := startSite(t)
	old := s.dial()
	expect(t, old, "source")
	s.Set("standby")
	expect(t, old, "closed")
	moved := s.dial()
	expect(t, moved, "node 1")
	s.Set("standby")
	expect(t, moved, "node 1")
	s.Set("source")
	expect(t, moved, "closed")
	expect(t, s.dial(), "source")
}

func TestConnectionsWaitDuringACut(t *testing.T) {
	s := startSite(t)
	old := s.dial()
	expect(t, old, "source")
	s.Set("cut")
	expect(t, old, "closed")
	waiting := s.dial()
	s.Set("standby")
	expect(t, waiting, "node 1")
}

func TestRouteSurvivesRestarts(t *testing.T) {
	s := startSite(t)
	for _, c := range [][2]string{{"standby", "node 1"}, {"source", "source"}} {
		s.Set(c[0])
		s.Restart()
		expect(t, s.dial(), c[1])
	}
	s.Set("cut")
	s.Restart()
	waiting := s.dial()
	s.Set("standby")
	expect(t, waiting, "node 1")
	s.Set("source")
	s.Stop()
	if out, err := s.Run("standby"); err == nil || !strings.Contains(out, "cannot reach HAProxy") {
		t.Errorf("a move while HAProxy is down: %v: %s", err, out)
	}
	s.Restart()
	expect(t, s.dial(), "node 1")
}

func TestConnectionsToADeadSourceAreNotRetried(t *testing.T) {
	s := startSite(t)
	s.stopSource()
	fmt.Fprintln(s.dial(), "who")
	await.Within(t, timeout, "HAProxy finds the source down", func() bool {
		log, _ := os.ReadFile(s.path("log"))
		return strings.Contains(string(log), "source/broker-1 is DOWN")
	})
	admin, err := net.Dial("unix", s.path("admin.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	fmt.Fprintln(admin, "show stat dr.1:kafka-1:source 4 -1")
	rows, err := csv.NewReader(admin).ReadAll()
	if err != nil || len(rows) != 2 {
		t.Fatalf("statistics %q: %v", rows, err)
	}
	if retries := rows[1][slices.Index(rows[0], "wretr")]; retries != "0" {
		t.Errorf("HAProxy retried the connection %s times", retries)
	}
}

func TestFailuresNeverChangeTheSide(t *testing.T) {
	s := startSite(t)
	s.stopFirst()
	expect(t, s.dial(), "source")
	s.Set("standby")
	await.Within(t, timeout, "the second node takes over", func() bool {
		got := peer(s.dial())
		if got == "source" {
			t.Fatal("the route moved back")
		}
		return got == "node 2"
	})
	s.Set("source")
	s.stopSource()
	await.Within(t, timeout, "HAProxy finds the source down", func() bool {
		log, _ := os.ReadFile(s.path("log"))
		return strings.Contains(string(log), "source/broker-1 is DOWN")
	})
	waiting := s.dial()
	if got := s.Target(); got != "source" {
		t.Errorf("the addresses lead to the %s", got)
	}
	s.Set("standby")
	expect(t, waiting, "node 2")
}

func TestLateRequestsAreRejected(t *testing.T) {
	s := startSite(t)
	for _, c := range []struct {
		action, sequence string
		accepted         bool
	}{{"standby", "20", true}, {"cut", "19", false}, {"source", "20", false}, {"standby", "20", true}} {
		if out, err := s.Run(c.action, c.sequence); (err == nil) != c.accepted {
			t.Errorf("%+v: %v: %s", c, err, out)
		}
		expect(t, s.dial(), "node 1")
	}
	s.Set("source")
	if out, err := s.Run("standby", "21"); err == nil || !strings.Contains(out, "out of date") {
		t.Errorf("a request overrode a later move by hand: %v: %s", err, out)
	}
}

func TestBadArgumentsChangeNothing(t *testing.T) {
	s := startSite(t)
	for _, args := range [][]string{{}, {"move", "dr.1"}, {"cut", "other"}, {"cut", "dr.1; help"}, {"cut", "dr.1", "1+1"}, {"cut", "dr.1", "5", "6"}} {
		if out, err := exec.Command(s.Hook(), args...).CombinedOutput(); err == nil || !strings.HasPrefix(string(out), "tidemark-route: ") {
			t.Errorf("%q: %v: %s", args, err, out)
		}
	}
	expect(t, s.dial(), "source")
}

// The stand-in for ssh runs each host's forced command as sshd does.
func TestSSHHookReachesEveryBalancer(t *testing.T) {
	a, b := startSite(t), startSite(t)
	a.write("ssh", "#!/bin/sh\nwhile [ \"$1\" != -- ]; do shift; done\nhost=$2\nshift 2\nSSH_ORIGINAL_COMMAND=\"$*\" exec \"$host\"\n")
	a.write("ssh.conf", fmt.Sprintf("Host %s\nHost %s\nHost *\n  User tidemark-route\n", a.Hook(), b.Hook()))
	run := func(args ...string) (string, error) {
		cmd := exec.Command(Shipped("ssh-hook"), args...)
		cmd.Env = append(os.Environ(), "PATH="+a.dir+":"+os.Getenv("PATH"), "ROUTE_SSH_CONFIG="+a.path("ssh.conf"))
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	a.Stop()
	if out, err := run("standby", "dr.1", "7"); err == nil || !strings.Contains(out, a.Hook()+": ") {
		t.Errorf("with one balancer down: %v: %s", err, out)
	}
	expect(t, b.dial(), "node 1")
	a.Restart()
	if out, err := run("status", "dr.1", "0"); err != nil || out != "standby\nstandby\n" {
		t.Errorf("status: %v: %q", err, out)
	}
}

func TestShippedConfigurationIsValid(t *testing.T) {
	s := startSite(t)
	// The example's names must not be looked up.
	s.write("shipped.cfg", strings.Replace(s.relocated("haproxy.cfg"), "last,libc,none", "none", 1))
	if out, err := exec.Command("haproxy", "-c", "-dW", "-f", filepath.Join(s.dir, "shipped.cfg")).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func TestAMoveToADeadSideFails(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.stopSource()
	await.NoError(t, timeout, "the script notices", func() error {
		if out, err := s.Run("source"); err == nil || !strings.Contains(out, "none of its servers up") {
			return fmt.Errorf("%q, %v", out, err)
		}
		return nil
	})
	s.Set("standby")
}
