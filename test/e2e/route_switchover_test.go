package e2e

import (
	"context"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
)

func (h scriptedHook) expect(t *testing.T, want ...string) {
	t.Helper()
	harness.Eventually(t, "the hook has run for "+strings.Join(want, ", "), func() bool { return slices.Equal(h.runs(), want) })
}

// stallSwitchover starts a switchover at node 1 of b that cannot drain until the throttle is lifted.
func stallSwitchover(ctx context.Context, t *testing.T, a, b *side) <-chan error {
	t.Helper()
	throttle(t, b, "1")
	a.write(t, 1, strings.Repeat("x", 1000), 3)
	a.write(t, 1, strings.Repeat("y", 1000), 3)
	first, ended := b.any(), make(chan error, 1)
	go func() {
		_, err := first.Mirrors().Switchover(ctx, "m", mirrorstatus.SwitchoverRequest{TimeoutMs: types.Millis(harness.Patience.Milliseconds())})
		ended <- err
	}()
	harness.Eventually(t, "the source is fenced", func() bool { return a.record(0).Fence != nil })
	return ended
}

func throttle(t *testing.T, b *side, rate string) {
	t.Helper()
	if _, err := b.any().Mirrors().Alter(harness.Context(t), "m", mirror.Alteration{Settings: map[string]string{throttleSetting: rate}}); err != nil {
		t.Fatal(err)
	}
}

func TestSwitchoverSurvivesAFailedCut(t *testing.T) {
	t.Parallel()
	hook := newScriptedHook(t)
	a, b, _ := startRouted(t, 1, hook.setting())
	hook.misbehave(t, "fail-cut")
	st, err := b.any().Mirrors().Switchover(harness.Context(t), "m", mirrorstatus.SwitchoverRequest{})
	if err != nil || st.Route.State != meta.RouteDone || !strings.Contains(strings.Join(st.Message, "\n"), "did not cut") {
		t.Fatalf("%v: %+v, %q", err, st.Route, st.Message)
	}
	hook.expect(t, "cut", "standby")
	harness.Eventually(t, "the source knows the outcome", func() bool { return a.record(0).Fence.Completed })
}

func TestCanceledSwitchoverRestoresTheAddresses(t *testing.T) {
	t.Parallel()
	hook := newScriptedHook(t)
	a, b, _ := startRouted(t, 1, hook.setting())
	ctx, cancel := context.WithCancel(harness.Context(t))
	defer cancel()
	ended := stallSwitchover(ctx, t, a, b)
	hook.expect(t, "cut")
	if _, err := b.any().Mirrors().Route(ctx, "m", mirrorstatus.RouteRequest{To: meta.RouteSource}); err == nil {
		t.Error("the addresses were moved in the middle of a switchover")
	}
	cancel()
	if err, _ := harness.Receive(t, "the switchover ends", ended); err == nil || !strings.Contains(err.Error(), "now lead to the source") {
		t.Errorf("it reports %v", err)
	}
	hook.expect(t, "cut", "source")
}

func TestAnotherNodeEndsTheCutOfADeadSwitchover(t *testing.T) {
	t.Parallel()
	hook := newScriptedHook(t)
	a, b, _ := startRouted(t, 3, hook.setting())
	first := b.any()
	ctx, cancel := context.WithCancel(harness.Context(t))
	defer cancel()
	ended := stallSwitchover(ctx, t, a, b)
	first.Stop(t)
	hook.expect(t, "cut", "source")
	a.awaitWrites(t)
	cancel()
	harness.Receive(t, "the switchover ends", ended)
}
