// Package haproxy runs the HAProxy configuration and the script of deploy/haproxy on loopback.
package haproxy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/tier"
)

// Route is one broker address.
type Route struct {
	// Listen is the address that clients use; see FreeAddress.
	Listen string
	// Source is normally one broker. Of Standby, the first node that is up gets the connections.
	Source, Standby []string
}

// Proxy is a running HAProxy. It starts with the addresses leading to the source.
type Proxy struct {
	t      testing.TB
	mirror string
	dir    string
	cmd    *exec.Cmd
}

// Shipped returns the path of a file in deploy/haproxy.
func Shipped(name string) string {
	_, self, _, _ := runtime.Caller(0)
	if !filepath.IsAbs(self) { // built with -trimpath: tests run two levels below the root
		self, _ = filepath.Abs("haproxy.go")
	}
	return filepath.Join(filepath.Dir(self), "..", "..", "deploy", "haproxy", name)
}

// Start runs HAProxy for a mirror until the test ends.
func Start(t testing.TB, mirror string, routes []Route) *Proxy {
	t.Helper()
	tier.Needs(t, "haproxy", "socat")
	dir, err := os.MkdirTemp("", "haproxy") // t.TempDir can be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{t: t, mirror: mirror, dir: dir}
	t.Cleanup(func() {
		p.Stop()
		if log, _ := os.ReadFile(p.path("log")); t.Failed() {
			t.Logf("HAProxy's last output:\n%s", log[max(0, len(log)-4000):])
		}
		os.RemoveAll(dir)
	})
	p.write("haproxy.cfg", p.configuration(routes))
	p.write("tidemark-wait.lua", p.relocated("tidemark-wait.lua"))
	p.write("routes.map", mirror+" source\n")
	p.write("hook", fmt.Sprintf("#!/bin/sh\nROUTE_MAP='%s' ROUTE_SOCKET='%s' exec '%s' \"$@\"\n", p.path("routes.map"), p.path("admin.sock"), Shipped("tidemark-route")))
	p.Restart()
	return p
}

func (p *Proxy) path(name string) string { return filepath.Join(p.dir, name) }

// write leaves the writing to a child process. A file that this process had open for writing
// could be inherited by a concurrent fork, and would then be too busy to execute.
func (p *Proxy) write(name, text string) {
	p.t.Helper()
	cmd := exec.Command("install", "-m", "755", "/dev/stdin", p.path(name))
	cmd.Stdin = strings.NewReader(text)
	if out, err := cmd.CombinedOutput(); err != nil {
		p.t.Fatalf("writing %s: %v: %s", name, err, out)
	}
}

// relocated returns a shipped file with its paths in the proxy's directory.
func (p *Proxy) relocated(name string) string {
	p.t.Helper()
	raw, err := os.ReadFile(Shipped(name))
	if err != nil {
		p.t.Fatal(err)
	}
	return strings.NewReplacer("/run/haproxy", p.dir, "/etc/haproxy", p.dir, "/var/lib/tidemark-route", p.dir).Replace(string(raw))
}

// configuration changes the shipped file as an operator would: its name and addresses.
func (p *Proxy) configuration(routes []Route) string {
	p.t.Helper()
	shipped := p.relocated("haproxy.cfg")
	options := func(server string) string {
		found := regexp.MustCompile(`server \S+ ` + server + `\.example:9092(.*)`).FindStringSubmatch(shipped)
		if found == nil {
			p.t.Fatalf("the shipped configuration has no server %s", server)
		}
		return found[1]
	}
	head, _, _ := strings.Cut(shipped, "    bind ")
	text := strings.NewReplacer("/dev/log", "stdout", "    user haproxy\n", "", "    group haproxy\n", "", "maxconn 8000", "maxconn 2000",
		"frontend standby", "frontend "+p.mirror).Replace(head)
	for i, r := range routes {
		text += fmt.Sprintf("    bind %s name kafka-%d\n", r.Listen, i+1)
	}
	for i, r := range routes {
		text += fmt.Sprintf("backend %s:kafka-%d:source\n", p.mirror, i+1)
		for n, address := range r.Source {
			text += fmt.Sprintf("    server broker-%d %s%s\n", n+1, address, options("east-1"))
		}
		text += fmt.Sprintf("backend %s:kafka-%d:standby\n", p.mirror, i+1)
		for n, address := range r.Standby {
			text += fmt.Sprintf("    server node-%d %s%s\n", n+1, address, options(fmt.Sprint("west-", min(n+1, 2))))
		}
	}
	return text
}

// Hook returns the value for mirror.route.hook.
func (p *Proxy) Hook() string { return p.path("hook") }

// Run runs the script for the proxy's mirror, and returns its output.
func (p *Proxy) Run(action string, sequence ...string) (string, error) {
	out, err := exec.Command(p.Hook(), append([]string{action, p.mirror}, sequence...)...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (p *Proxy) mustRun(action string) string {
	p.t.Helper()
	out, err := p.Run(action)
	if err != nil {
		p.t.Fatalf("tidemark-route %s: %v: %s", action, err, out)
	}
	return out
}

// Target returns where the addresses lead: source, standby or cut.
func (p *Proxy) Target() string {
	p.t.Helper()
	return p.mustRun("status")
}

// Set cuts or moves the addresses by hand.
func (p *Proxy) Set(target string) {
	p.t.Helper()
	p.mustRun(target)
}

// Stop kills HAProxy.
func (p *Proxy) Stop() {
	if p.cmd != nil {
		_ = p.cmd.Process.Kill()
		_ = p.cmd.Wait() // reports the kill
		p.cmd = nil
	}
}

// Restart kills HAProxy, if it is running, and starts it.
func (p *Proxy) Restart() {
	p.t.Helper()
	p.Stop()
	log, err := os.Create(p.path("log"))
	if err != nil {
		p.t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command("haproxy", "-db", "-f", p.path("haproxy.cfg"))
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, endsWithTest()
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.cmd = cmd
	await.NoError(p.t, 30*time.Second, "HAProxy starts", func() error { _, err := p.Run("status"); return err })
}
