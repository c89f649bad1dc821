package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// scriptedHook is a route hook that logs its runs, and fails or hangs on request.
type scriptedHook struct{ dir string }

func newScriptedHook(t *testing.T) scriptedHook {
	t.Helper()
	h := scriptedHook{t.TempDir()}
	install := exec.Command("install", "-m", "755", "/dev/stdin", filepath.Join(h.dir, "hook"))
	install.Stdin = strings.NewReader(`#!/bin/sh
cd "$(dirname "$0")"
[ "$1" != status ] || exit 0
echo "$1" >> runs
[ ! -e "hang-$1" ] || sleep 600
[ ! -e "fail-$1" ] || { printf 'no \033[1mbalancer\n' >&2; exit 3; }
`)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return h
}

func (h scriptedHook) setting() harness.Option {
	return harness.WithSetting("mirror.route.hook", filepath.Join(h.dir, "hook"))
}

// misbehave takes hang-ACTION or fail-ACTION.
func (h scriptedHook) misbehave(t *testing.T, how string) (repair func()) {
	t.Helper()
	must.NoError(t, os.WriteFile(filepath.Join(h.dir, how), nil, 0o600))
	return func() { _ = os.Remove(filepath.Join(h.dir, how)) }
}

func (h scriptedHook) runs() []string {
	text, _ := os.ReadFile(filepath.Join(h.dir, "runs")) // missing before the first run
	return strings.Fields(string(text))
}

// moves leaves out the cut of a failover, which the move may overtake.
func (h scriptedHook) moves() string {
	return strings.Join(slices.DeleteFunc(h.runs(), func(run string) bool { return run == meta.RouteCut }), " ")
}

// startRouted mirrors a one-node cluster into a cluster of n nodes.
func startRouted(t *testing.T, n int, opts ...harness.Option) (a, b *side, c *harness.Cluster) {
	t.Helper()
	a = startSide(t, "A", 1)
	b, c = startSideWith(t, "B", n, opts...)
	a.createTopic(t, 1)
	a.write(t, 1, "first", 2)
	mirrorOf(t, b.any(), mirrorconfig.Spec{Bootstrap: a.addresses()})
	awaitCopy(t, a, b, 1)
	return a, b, c
}

func failOverRouted(t *testing.T, b *side, o mirrorstatus.FailoverOrder, wantState string) mirrorstatus.Status {
	t.Helper()
	st, err := b.any().Mirrors().FailoverOf(harness.Context(t), "m", o)
	if err != nil || st.Route == nil || st.Route.State != wantState || !slices.Contains(st.Message, st.Route.Message) {
		t.Fatalf("failover: %v, route %+v, want it %s and in %q", err, st.Route, wantState, st.Message)
	}
	return st
}

func TestFailoverMovesTheAddressesOnce(t *testing.T) {
	t.Parallel()
	for _, consistent := range []bool{false, true} {
		t.Run(fmt.Sprint("consistent=", consistent), func(t *testing.T) {
			hook := newScriptedHook(t)
			_, b, _ := startRouted(t, 1, hook.setting())
			failOverRouted(t, b, mirrorstatus.FailoverOrder{Consistent: consistent}, meta.RouteDone)
			b.restart(t)
			failOverRouted(t, b, mirrorstatus.FailoverOrder{}, meta.RouteDone)
			if got := hook.moves(); got != "standby" {
				t.Errorf("the hook moved to: %s", got)
			}
		})
	}
}

func TestFailedHookBlocksNoPromotion(t *testing.T) {
	t.Parallel()
	for how, want := range map[string]string{"fail-standby": "exit status 3: no  [1mbalancer", "hang-standby": "killed after 2s"} {
		t.Run(how, func(t *testing.T) {
			hook := newScriptedHook(t)
			_, b, _ := startRouted(t, 1, hook.setting(), harness.WithSetting("mirror.route.timeout.ms", "2000"))
			hook.misbehave(t, "hang-cut")
			repair := hook.misbehave(t, how)
			st := failOverRouted(t, b, mirrorstatus.FailoverOrder{}, meta.RouteFailed)
			if text := st.Route.Message; !strings.Contains(text, want) || !strings.Contains(text, "tidemark mirror route m") {
				t.Errorf("it reports %q", text)
			}
			if !slices.ContainsFunc(b.any().Mirrors().Events(), func(e mirrorstatus.Event) bool { return e.Kind == "ROUTE_FAILED" && e.Message == st.Route.Message }) {
				t.Error("no event reports the failure")
			}
			b.write(t, 1, "promoted", 1)
			repair()
			if r, err := b.any().Mirrors().Route(harness.Context(t), "m", mirrorstatus.RouteRequest{}); err != nil || r.State != meta.RouteDone || r.Target != meta.RouteStandby {
				t.Errorf("repeating it: %+v, %v", r, err)
			}
		})
	}
}

func TestPartialFailoverMovesNothing(t *testing.T) {
	t.Parallel()
	hook := newScriptedHook(t)
	a, b, _ := startRouted(t, 1, hook.setting())
	failOverRouted(t, b, mirrorstatus.FailoverOrder{Topics: []string{backTopic}}, mirrorstatus.RouteSkipped)

	if _, err := b.any().Mirrors().Alter(harness.Context(t), "m", mirror.Alteration{Topics: new(backTopic)}); err != nil {
		t.Fatal(err)
	}
	mirrors, ctx := b.any().Mirrors(), harness.Context(t)
	if err := errors.Join(mirrors.Create(ctx, mirrorconfig.Spec{Name: "second", Bootstrap: a.addresses(), Topics: "other"}), mirrors.Start(ctx, "second")); err != nil {
		t.Fatal(err)
	}
	a.any().CreateTopic(t, "other", 1, nil)
	harness.Eventually(t, "the second mirror has its topic", func() bool { return b.any().RecordOf("other", 0) != nil })
	if st := failOverRouted(t, b, mirrorstatus.FailoverOrder{}, mirrorstatus.RouteSkipped); !strings.Contains(st.Route.Error, "mirror second") {
		t.Errorf("it reports %q", st.Route.Error)
	}
	if runs := hook.runs(); len(runs) > 0 {
		t.Errorf("the hook ran: %v", runs)
	}
}

func TestAnotherNodeFinishesAMove(t *testing.T) {
	t.Parallel()
	hook := newScriptedHook(t)
	_, b, _ := startRouted(t, 3, hook.setting(), harness.WithSetting("mirror.route.timeout.ms", "600000"))
	repair := hook.misbehave(t, "hang-standby")
	first, ended := b.any(), make(chan error, 1)
	go func() { _, err := first.Mirrors().Failover(harness.Context(t), "m", nil); ended <- err }()
	harness.Eventually(t, "the hook runs", func() bool { return hook.moves() == "standby" })
	repair()
	first.Stop(t)
	harness.Receive(t, "the failover ends", ended)
	harness.Eventually(t, "the addresses have moved", func() bool {
		st, err := b.any().Mirrors().Status(harness.Context(t), "m")
		return err == nil && st.Route.State == meta.RouteDone && st.Route.Target == meta.RouteStandby
	})
}

func TestOnlyStaticConfigurationSetsTheHook(t *testing.T) {
	t.Parallel()
	b, ctx := harness.StartBroker(t), harness.Context(t)
	spec := mirrorconfig.Spec{Name: "m", Bootstrap: []string{b.Addr}, Settings: map[string]string{"mirror.route.hook": "/bin/true"}}
	if err := b.Mirrors().Create(ctx, spec); err == nil {
		t.Error("a mirror's settings took a hook")
	}
	for _, brokers := range [][]int32{nil, {int32(b.NodeID())}} {
		results, err := b.Admin(t).AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "mirror.route.hook", Value: new("/bin/true")}}, brokers...)
		if err != nil || len(results) != 1 || results[0].Err == nil {
			t.Errorf("a dynamic config for brokers %v: %+v, %v", brokers, results, err)
		}
	}
}
