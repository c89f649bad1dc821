package tokafka

import (
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/sourceloss"
	mirrors "tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// withHook is a standby whose route hook always succeeds.
func withHook(t *testing.T) layout {
	hook, err := exec.LookPath("true")
	check(t, err)
	balancer, err := net.Listen("tcp", "127.0.0.1:0") // the readiness check connects to it
	check(t, err)
	t.Cleanup(func() { check(t, balancer.Close()) })
	return layout{here: map[string]string{"mirror.route.hook": hook, "mirror.route.addresses": balancer.Addr().String()}}
}

// mirrorWithKeptCopy mirrors orders and events, and keeps a copy of scratch.
func (p *pair) mirrorWithKeptCopy() {
	topics := []string{"events", "orders", "scratch"}
	for _, topic := range topics {
		p.kafka.createTopic(topic, 1, week)
		p.kafka.produce(topic, "a")
	}
	p.startMirror(topics...)
	p.deleteAndKeep("scratch")
}

func (p *pair) deleteAndKeep(topic string) {
	p.kafka.deleteTopic(topic)
	await(p.t, "the copy is kept", func() bool {
		t, _ := p.here.Image().TopicByName(topic)
		first, _ := p.here.Image().Partition(t.ID, 0)
		return sourceloss.IsOrphan(first)
	})
}

// failOverWithKeptCopy also starts a producer here.
func (p *pair) failOverWithKeptCopy() {
	p.mirrorWithKeptCopy()
	_, err := p.here.Mirrors().Failover(p.t.Context(), mirror, []string{"scratch"})
	check(p.t, err)
	p.failOver()
	p.here.produce("orders", "b")
}

func (p *pair) wantRoute(target string) {
	p.t.Helper()
	if r := p.record().Route; r.Target != target || r.State != meta.RouteDone {
		p.t.Errorf("the route is %+v, want it to lead to the %s", r, target)
	}
}

func TestAnUnusedKeptCopyKeepsNoClientFromKafka(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.failOverWithKeptCopy()
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.wantRoute(meta.RouteSource)
		md, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), p.here.client.SeedBrokers()[0])
		check(t, err)
		if int(md.Brokers[0].NodeID) == int(p.here.NodeID()) {
			t.Error("the standby does not send the clients of its own addresses to Kafka")
		}
		if !p.here.isWritable("scratch") {
			t.Error("the copy is gone")
		}
	})
}

func TestAReturnDoesNotTakeClientsAwayFromAKeptCopyInUse(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.failOverWithKeptCopy()
		p.here.produce("scratch", "b")
		plan := p.preview(status.ReturnRequest{Topics: []string{"events", "orders"}, MoveClients: true})
		wantText(t, plan.Blockers, "scratch")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.wantRoute(meta.RouteSource)
	})
}

func TestAKeptCopyInUseBlocksAMoveAlsoIfOtherTopicsStay(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.failOverWithKeptCopy()
		p.here.produce("scratch", "b")
		p.here.createTopic("local", 1, nil)
		plan := p.preview(status.ReturnRequest{Topics: []string{"events", "orders"}, MoveClients: true})
		wantText(t, plan.Blockers, "scratch")
	})
}

func TestAKeptCopyInUseOfASecondMirrorBlocksAMove(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		m := p.here.Mirrors()
		for name, topic := range map[string]string{mirror: "orders", "second": "scratch"} {
			p.kafka.createTopic(topic, 1, week)
			p.kafka.produce(topic, "a")
			check(t, m.Create(t.Context(), mirrorconfig.Spec{Name: name, Bootstrap: []string{kafkaAddress}, Topics: topic}))
			check(t, m.Start(t.Context(), name))
			p.awaitMirrored(topic)
		}
		p.deleteAndKeep("scratch")
		_, err := m.Failover(t.Context(), "second", []string{"scratch"})
		check(t, err)
		p.failOver()
		p.here.produce("scratch", "b")
		wantText(t, p.preview(status.ReturnRequest{MoveClients: true}).Blockers, "scratch")
	})
}

func TestACutoverWaitsForAKeptCopyThatCameIntoUseDuringTheCopy(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.failOverWithKeptCopy()
		p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
			return relay.Treatment{Drop: key == kmsg.Produce}
		})
		p.startReturn(status.ReturnRequest{})
		p.here.produce("scratch", "b")
		p.endFaults()
		await(t, "the return names the copy", func() bool {
			return p.operation().Committed() || strings.Contains(fmt.Sprintf("%+v", p.returnStatus()), "clients have written to scratch")
		})
		p.wantRoute(meta.RouteStandby)
		p.here.deleteTopic("scratch")
		p.awaitEnd(meta.ReturnDone, "")
		p.wantRoute(meta.RouteSource)
	})
}

func TestATopicThatKeepsRunningClientsHereBlocksAnImpliedMove(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.failOverWithKeptCopy()
		p.here.createTopic("local", 1, nil)
		_, err := p.here.Mirrors().Alter(t.Context(), mirror, mirrors.Alteration{Topics: new("events|orders|scratch")})
		check(t, err)
		wantText(t, p.preview(status.ReturnRequest{}).Blockers, "these topics stay writable here: local")
	})
}

func TestAReturnNamesTheTopicThatHoldsTheRoute(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.failOverWithKeptCopy()
		request := status.ReturnRequest{Topics: []string{"orders"}, MoveClients: true}
		wantText(t, p.preview(request).Message,
			"will NOT move the broker addresses, because these topics stay here: events")
		p.startReturn(request)
		p.awaitEnd(meta.ReturnDone, "")
		p.wantRoute(meta.RouteStandby)
		findings := p.returnStatus().Findings
		step := findings[slices.IndexFunc(findings, func(n note.Note) bool { return n.Code == "clients" })]
		wantText(t, []string{step.Action}, "these topics stay here: events")
		wantText(t, step.Commands, "tidemark mirror route standby --to source")
		_, err := p.here.Mirrors().Route(t.Context(), mirror, status.RouteRequest{To: meta.RouteSource})
		check(t, err)
		p.wantRoute(meta.RouteSource)
	})
}
