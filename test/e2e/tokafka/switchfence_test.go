package tokafka

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/status"
)

var withAuthorizer = map[string]string{"authorizer": "acl", "allow.everyone.if.no.acl.found": "true"}

func (p *pair) switchOverWith(r status.SwitchoverRequest) (status.Status, error) {
	return p.here.Mirrors().Switchover(p.t.Context(), mirror, r)
}

// wantUnfencedWarning requires it of the preview and of the result.
func (p *pair) wantUnfencedWarning(r status.SwitchoverRequest, want bool) {
	p.t.Helper()
	for _, r.DryRun = range []bool{true, false} {
		st, err := p.switchOverWith(r)
		check(p.t, err)
		if note.Has(st.Findings, "unfenced") != want {
			p.t.Errorf("with DryRun %v, the messages are %q", r.DryRun, st.Message)
		}
	}
}

func TestASwitchoverCanFenceWithACLs(t *testing.T) {
	inBubble(t, layout{kafka: withAuthorizer}, func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		p.wantUnfencedWarning(status.SwitchoverRequest{FenceACL: true}, false)
		err := p.kafka.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr()
		if !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("a write at Kafka after the switchover: %v", err)
		}
	})
}

func TestARollbackReportsTheFenceThatItLeaves(t *testing.T) {
	inBubble(t, layout{kafka: withAuthorizer}, func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		m, rollback := p.here.Mirrors(), status.PreviewRequest{Rollback: true}
		asksToUnfence := func() bool {
			found, err := m.Check(t.Context(), mirror)
			check(t, err)
			return strings.Contains(fmt.Sprintf("%+v", found), "tidemark mirror unfence "+mirror)
		}
		_, err := p.switchOverWith(status.SwitchoverRequest{FenceACL: true})
		if check(t, err); asksToUnfence() {
			t.Error("the check objects to the fence of a standby that is the primary")
		}
		plan, err := m.Preview(t.Context(), mirror, rollback)
		check(t, err)
		result, err := m.Failback(t.Context(), mirror, status.FailbackRequest{PreviewRequest: rollback, Plan: plan.Plan})
		if check(t, err); !note.Has(result.Findings, "unfence") || !asksToUnfence() {
			t.Fatalf("Kafka rejects writes, which the result or the check does not say: %q", result.Message)
		}
		_, err = m.Returns().Unfence(t.Context(), mirror, status.UnfenceRequest{})
		if check(t, err); asksToUnfence() {
			t.Error("the check still asks to remove the fence")
		}
		p.kafka.produce("orders", "unfenced")
	})
}

func TestASwitchoverThatMayNotFenceNeedsNoFence(t *testing.T) {
	inBubble(t, layout{kafka: withAuthorizer}, func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		for _, code := range []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.PolicyViolation} {
			p.rejectSettings(code, func(_ alteredResource, c alteredConfig) bool { return c.Name == "compression.type" })
			_, err := p.switchOverWith(status.SwitchoverRequest{})
			if !errors.Is(err, status.ErrState) || !strings.Contains(err.Error(), "--no-fence") || p.here.isWritable("orders") {
				t.Fatalf("a switchover whose fence gets %s: %v", code.Message, err)
			}
		}
		p.wantUnfencedWarning(status.SwitchoverRequest{SkipFence: true}, true)
		p.kafka.produce("orders", "unfenced")
	})
}

func TestAFailedCutCancelsASwitchoverFromKafka(t *testing.T) {
	l := withHook(t)
	hook, err := exec.LookPath("false")
	check(t, err)
	l.here["mirror.route.hook"] = hook
	inBubble(t, l, func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		_, err := p.switchOverWith(status.SwitchoverRequest{})
		if err == nil || !strings.Contains(err.Error(), "has not disconnected") || p.here.isWritable("orders") {
			t.Fatalf("a switchover whose hook fails: %v", err)
		}
		st, err := p.switchOverWith(status.SwitchoverRequest{SkipFence: true})
		if check(t, err); !note.Has(st.Findings, "unfenced") || !st.Route.HasFailed() {
			t.Errorf("the messages are %q", st.Message)
		}
	})
}
