package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
)

// startFiltered mirrors one of the source's two topics, with a route hook.
func startFiltered(t *testing.T) (a, b *side, hook scriptedHook) {
	hook = newScriptedHook(t)
	a, b, _ = startRouted(t, 1, hook.setting())
	if _, err := b.any().Mirrors().Alter(harness.Context(t), "m", mirror.Alteration{Topics: new(backTopic)}); err != nil {
		t.Fatal(err)
	}
	a.any().CreateTopic(t, "audit", 1, nil)
	harness.Eventually(t, "the standby knows the other topic", func() bool { return slices.Equal(status(t, b.any()).OnlyAtSource, []string{"audit"}) })
	return a, b, hook
}

func TestASwitchoverLeavesTheClientsOfOtherTopicsAtTheSource(t *testing.T) {
	t.Parallel()
	_, b, hook := startFiltered(t)
	if got := routingItems(t, b, "m"); !strings.Contains(got, "must keep reaching the source: audit") {
		t.Errorf("the check says %q", got)
	}
	mirrors, ctx := b.any().Mirrors(), harness.Context(t)
	if st, err := mirrors.Switchover(ctx, "m", mirrorstatus.SwitchoverRequest{DryRun: true}); err != nil || !strings.Contains(st.Message[0], "audit") {
		t.Errorf("the preview says %q, %v", st.Message, err)
	}
	st, err := mirrors.Switchover(ctx, "m", mirrorstatus.SwitchoverRequest{})
	if err != nil || st.Route.State != mirrorstatus.RouteSkipped || !strings.Contains(st.Route.Error, "audit") {
		t.Errorf("the route is %+v, %v", st.Route, err)
	}
	if _, err := mirrors.Route(ctx, "m", mirrorstatus.RouteRequest{}); err == nil || len(hook.runs()) > 0 {
		t.Errorf("without a chosen side, the hook ran %q: %v", hook.runs(), err)
	}
	if r, err := mirrors.Route(ctx, "m", mirrorstatus.RouteRequest{To: meta.RouteStandby}); err != nil || r.State != meta.RouteDone {
		t.Errorf("moving by hand: %+v, %v", r, err)
	}
}

func TestATopicOfTheLostSourceIsNotCreatedAutomatically(t *testing.T) {
	t.Parallel()
	a, b, _ := startFiltered(t)
	a.any().Stop(t)
	b.restart(t)
	if said, _ := operate(t, b.any()).run("mirror", "failover", "m", "--dry-run"); !strings.Contains(said, "audit") {
		t.Errorf("the preview says:\n%s", said)
	}
	failOverRouted(t, b, mirrorstatus.FailoverOrder{}, meta.RouteDone)
	request := kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("audit")}, {Topic: new("fresh")}}}
	if _, err := request.RequestWith(harness.Context(t), b.any().Client(t)); err != nil {
		t.Fatal(err)
	}
	if b.any().RecordOf("audit", 0) != nil || b.any().RecordOf("fresh", 0) == nil {
		t.Errorf("audit has %+v and fresh %+v", b.any().RecordOf("audit", 0), b.any().RecordOf("fresh", 0))
	}
	b.any().CreateTopic(t, "audit", 1, nil)
	if left := status(t, b.any()).OnlyAtSource; len(left) > 0 {
		t.Errorf("%q are still reported", left)
	}
}
