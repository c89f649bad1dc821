package route

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/mirrortest"
)

func TestMain(m *testing.M) { await.NoLeaks(m) }

func script(t *testing.T, body string) config.Route {
	path := filepath.Join(t.TempDir(), "a hook; with spaces")
	install := exec.Command("install", "-m", "755", "/dev/stdin", path)
	install.Stdin = strings.NewReader("#!/bin/sh\n" + body)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return config.Route{Hook: path, TimeoutMs: 60_000}
}

func TestHookOutputIsBounded(t *testing.T) {
	_, err := runHook(t.Context(), script(t, "yes | head -c 1000000; echo \"$@\" >&2; exit 1"), "cut", "m", 7)
	if err == nil || len(err.Error()) > 3*outputKept || !strings.HasSuffix(err.Error(), "cut m 7") || strings.Contains(err.Error(), "\n") {
		t.Errorf("the error is %q", err)
	}
}

// A takeover keeps the dead request's place in the sequence, so a later move by hand wins.
func TestTakeOver(t *testing.T) {
	draining := &meta.Return{Phase: meta.ReturnDraining}
	for name, c := range map[string]struct {
		want   string
		ret    *meta.Return
		route  meta.Route
		hookTo string
	}{
		"a switchover's cut": {meta.WantRunning, nil, meta.Route{Target: meta.RouteCut, State: meta.RouteDone}, "source"},
		"a failover's cut":   {meta.WantStopped, nil, meta.Route{Target: meta.RouteCut, State: meta.RoutePending}, "standby"},
		"an unfinished move": {meta.WantRunning, nil, meta.Route{Target: meta.RouteStandby, State: meta.RoutePending}, "standby"},
		"a return's cut":     {meta.WantStopped, draining, meta.Route{Target: meta.RouteCut, State: meta.RouteDone}, ""},
		"a failed move":      {meta.WantStopped, nil, meta.Route{Target: meta.RouteStandby, State: meta.RouteFailed}, ""},
		"a completed move":   {meta.WantRunning, nil, meta.Route{Target: meta.RouteStandby, State: meta.RouteDone}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			node := mirrortest.NewNode(t, 1)
			env := mirrortest.NewEnv(t, host.Options{Node: node})
			c.route.Sequence, c.route.Broker = 40, 99 // which is not registered
			node.Put(t, node.Image().Keys().Mirror("m"), meta.MirrorRecord{Name: "m", Bootstrap: []string{"a:1"}, Want: c.want, Return: c.ret, Route: &c.route}.Encode())
			cfg, started := script(t, `echo "$@" > "$0.log"`), false
			s := New(Deps{Config: cfg, Node: node, Emit: func(status.Event) {}, Ctx: env.Ctx, Start: func(f func()) { started = true; env.Start(f) },
				Update: env.Update})
			s.Notice("m")
			if c.hookTo == "" {
				if started {
					t.Error("it was taken over")
				}
				return
			}
			await.True(t, "the hook runs", func() bool {
				log, _ := os.ReadFile(cfg.Hook + ".log")
				return string(log) == fmt.Sprintf("%s m 41\n", c.hookTo)
			})
		})
	}
}
