package readiness

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/haproxy"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// startAsKafka starts a node that a mirror takes for Kafka.
func startAsKafka(t *testing.T) *harness.Broker {
	b := harness.StartBroker(t, harness.WithSetting("advertised.listeners", "PLAINTEXT://127.0.0.2:0"))
	front := relay.StartAt(t, b.Addr)
	front.RenameClients()
	front.Point(strings.Replace(b.Addr, "127.0.0.2", "127.0.0.1", 1))
	return b
}

func TestNoReturnCutsOverToAKafkaThatIsDownAtTheBalancer(t *testing.T) {
	t.Parallel()
	kafka, listen, own := startAsKafka(t), ports.Address(t), ports.Address(t)
	leadingTo := func(source string) []haproxy.Route {
		return []haproxy.Route{{Listen: listen, Source: []string{source}, Standby: []string{own}}}
	}
	proxy := haproxy.Start(t, "m", leadingTo(kafka.Addr))
	standby := harness.StartBroker(t, harness.WithSetting("listeners", "PLAINTEXT://"+own),
		harness.WithSetting("mirror.route.hook", proxy.Hook()), harness.WithSetting("mirror.route.addresses", listen))
	startMirror(t, kafka, standby)
	_, err := standby.Mirrors().Failover(t.Context(), "m", nil)
	must.NoError(t, err)
	returns := standby.Mirrors().Returns()

	proxy.Reconfigure(leadingTo(ports.Address(t)))
	awaitFailures(t, standby, verdict.Routing, "no server up on the source side")
	plan, err := returns.Preview(t.Context(), "m", status.ReturnRequest{To: []string{startAsKafka(t).Addr}})
	if err != nil || !note.Has(plan.Findings, "balancer") || !strings.Contains(fmt.Sprint(plan.Blockers), "no server up") {
		t.Fatalf("%v: %+v", err, plan.Findings)
	}

	// The balancer breaks after the preview of a return that has begun.
	proxy.Reconfigure(leadingTo(kafka.Addr))
	awaitFailures(t, standby, verdict.Routing)
	plan, err = returns.Preview(t.Context(), "m", status.ReturnRequest{CopyOnly: true})
	must.NoError(t, err)
	_, err = returns.Start(t.Context(), "m", status.ReturnRequest{Plan: plan.Plan, CopyOnly: true})
	must.NoError(t, err)
	proxy.Reconfigure(leadingTo(ports.Address(t)))
	_, err = returns.Start(t.Context(), "m", status.ReturnRequest{Plan: plan.Plan})
	must.NoError(t, err)
	awaitReturn := func(what string, reached func(status.ReturnStatus) bool) {
		await.NoError(t, harness.Patience, what, func() error {
			if st, err := returns.Status(t.Context(), "m"); err != nil || !reached(st) {
				return fmt.Errorf("%+v: %v", st, err)
			}
			return nil
		})
	}
	awaitReturn("the return waits", func(st status.ReturnStatus) bool { return strings.Contains(st.Waiting, "no server up") })
	standby.Produce(t, "orders", 0, "still writable")
	proxy.Reconfigure(leadingTo(kafka.Addr))
	awaitReturn("the return ends", func(st status.ReturnStatus) bool { return st.Phase == meta.ReturnDone })
	if got := proxy.Target(); got != meta.RouteSource {
		t.Errorf("the addresses lead to the %s", got)
	}
}
