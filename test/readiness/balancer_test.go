package readiness

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/ports"
	"tidemark/test/fixture/haproxy"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// startBalancer has the hook run the shipped script. point restarts HAProxy with another address for the standby.
func (s *site) startBalancer() (proxy *haproxy.Proxy, point func(standby string)) {
	listen := ports.Address(s.t)
	routes := func(standby string) []haproxy.Route {
		return []haproxy.Route{{Listen: listen, Source: []string{s.source.Addr}, Standby: []string{standby}}}
	}
	proxy = haproxy.Start(s.t, "m", routes(s.standby.Addr))
	s.setHook(fmt.Sprintf(`exec '%s' "$@"`, proxy.Hook()))
	return proxy, func(standby string) { proxy.Reconfigure(routes(standby)) }
}

func (s *site) item(area verdict.Area) verdict.Note {
	for _, n := range s.check().Items {
		if n.Area == area {
			return n
		}
	}
	return verdict.Note{}
}

func TestAStandbyThatIsDownAtTheBalancerStopsASwitchover(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.source.addACLs(allow("mirror").Clusters().Operations(kadm.OpAlter))
	proxy, point := s.startBalancer()
	s.awaitNoFinding()
	point(ports.Address(t))
	if n := s.item(verdict.Routing); n.Level != verdict.Fail || !strings.Contains(n.Fix, "standby backends") {
		t.Errorf("the first check after the mistake has %+v", n)
	}
	for _, dryRun := range []bool{true, false} {
		_, err := s.standby.Mirrors().Switchover(t.Context(), "m", status.SwitchoverRequest{DryRun: dryRun})
		if !errors.Is(err, status.ErrState) || proxy.Target() != meta.RouteSource {
			t.Fatalf("the switchover returned %v, and the route is %s", err, proxy.Target())
		}
	}
	must.NoError(t, s.runApplication(s.source, "last", "last", harness.Patience))
	point(s.standby.Addr)
	s.awaitNoFinding()
	_, err := s.standby.Mirrors().Switchover(t.Context(), "m", status.SwitchoverRequest{})
	if err != nil || proxy.Target() != meta.RouteStandby {
		t.Fatalf("the switchover returned %v, and the route is %s", err, proxy.Target())
	}
}

func TestTheBalancerNeverBlocksAFailover(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	_, point := s.startBalancer()
	point(ports.Address(t))
	s.failOver()
	must.NoError(t, s.runApplication(s.standby, "after", "after", harness.Patience))
}

func TestAHookThatRejectsTheProbeStaysHealthy(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.source.addACLs(allow("mirror").Clusters().Operations(kadm.OpAlter))
	s.setHook(`[ "$1" != status ] || [ "$3" = 0 ]`)
	if n := s.item(verdict.Routing); n.Level != verdict.Pass || !strings.Contains(n.Detail, "not checked") {
		t.Errorf("the check has %+v", n)
	}
	_, err := s.standby.Mirrors().Switchover(t.Context(), "m", status.SwitchoverRequest{})
	must.NoError(t, err)
}
