package tokafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// balancer leads the clients' address to the side that its hook has chosen.
type balancer struct {
	address, sideFile string
	// source and standby are the backends.
	source, standby atomic.Pointer[string]
}

func withBalancer(t *testing.T) (layout, *balancer) {
	l, dir := withHook(t), t.TempDir()
	text, hook := filepath.Join(dir, "text"), filepath.Join(dir, "hook")
	check(t, os.WriteFile(text, []byte("#!/bin/sh\n[ \"$1\" = status ] || printf %s \"$1\" > \"$0.side\"\n"), 0o600))
	check(t, exec.Command("install", "-m755", text, hook).Run()) // a file that this process has written may still be busy
	l.here["mirror.route.hook"] = hook
	b := &balancer{address: l.here["mirror.route.addresses"], sideFile: hook + ".side"}
	b.source.Store(new(kafkaAddress))
	b.standby.Store(new(standbyAddress))
	return l, b
}

func (b *balancer) side() string {
	side, err := os.ReadFile(b.sideFile)
	if err != nil {
		return meta.RouteSource
	}
	return string(side)
}

func (b *balancer) start(p *pair) {
	door, err := p.network.listen(b.address)
	check(p.t, err)
	relay.StartOn(p.t, door, func(string) (net.Conn, error) {
		switch b.side() {
		case meta.RouteSource:
			return p.network.dial(context.Background(), *b.source.Load(), 0)
		case meta.RouteStandby:
			return p.network.dial(context.Background(), *b.standby.Load(), 0)
		}
		return nil, errors.New("the addresses are cut")
	}).Point("the chosen side")
}

// startMigration mirrors orders, and starts another Kafka, which becomes p.kafka.
func (p *pair) startMigration() (old *node) {
	p.mirrorSmallTopics("orders")
	old = p.kafka
	p.startKafka(newAddress, newBehindRelay, nil)
	return old
}

func TestAMigrationFailsWhileTheAddressesLeadToTheOldKafka(t *testing.T) {
	l, lb := withBalancer(t)
	inBubble(t, l, func(t *testing.T, p *pair) {
		lb.start(p)
		old := p.startMigration()
		p.awaitSwitchover()
		p.startReturn(toNewCluster)
		p.awaitEnd(meta.ReturnDone, "")
		if r := p.record().Route; r.State != meta.RouteFailed || !strings.Contains(r.Error, old.ClusterID()) || lb.side() != meta.RouteCut {
			t.Errorf("the route is %+v, and the balancer has the side %s", r, lb.side())
		}
		if err := old.tryWrite("orders"); !errors.Is(err, kerr.MessageTooLarge) {
			t.Errorf("a write at the old Kafka: %v", err)
		}
		move := func() status.Route {
			r, err := p.here.Mirrors().Route(t.Context(), mirror, status.RouteRequest{})
			check(t, err)
			return r
		}
		if r := move(); r.State != meta.RouteFailed {
			t.Errorf("a second move with the same backends: %+v", r)
		}
		lb.source.Store(new(newAddress))
		if r := move(); r.State != meta.RouteDone || strings.Contains(r.Message, "but") || lb.side() != meta.RouteSource {
			t.Errorf("a move with the new backends: %+v", r)
		}

		lb.source.Store(new(kafkaAddress))
		found, err := p.here.Mirrors().Check(t.Context(), mirror)
		check(t, err)
		wantText(t, []string{fmt.Sprintf("%+v", found)}, "cluster "+old.ClusterID()+" responds at")
	})
}

func TestAMigrationMovesTheAddressesToTheNewKafka(t *testing.T) {
	l, lb := withBalancer(t)
	inBubble(t, l, func(t *testing.T, p *pair) {
		lb.start(p)
		p.startMigration()
		if early := p.preview(toNewCluster); strings.Contains(fmt.Sprintf("%+v", early.Findings), "backends") {
			t.Errorf("the preview advises on the balancer while the old Kafka serves: %+v", early.Findings)
		}
		p.awaitSwitchover()
		if !note.Has(p.preview(toNewCluster).Findings, "balancer") {
			t.Error("the preview does not advise on the balancer after the switchover")
		}
		lb.source.Store(new(newAddress))
		p.startReturn(toNewCluster)
		p.awaitEnd(meta.ReturnDone, "")
		if r := p.record().Route; r.State != meta.RouteDone || r.Error != "" || lb.side() != meta.RouteSource {
			t.Errorf("the route is %+v", r)
		}
	})
}

func TestAPromotionFailsItsMoveIfTheAddressesStayAtKafka(t *testing.T) {
	for name, promote := range map[string]func(*pair){"failover": (*pair).failOver, "switchover": (*pair).awaitSwitchover} {
		t.Run(name, func(t *testing.T) {
			l, lb := withBalancer(t)
			inBubble(t, l, func(t *testing.T, p *pair) {
				lb.standby.Store(new(kafkaAddress))
				lb.start(p)
				p.mirrorSmallTopics("orders")
				promote(p)
				if r := p.record().Route; r.State != meta.RouteFailed || !strings.Contains(r.Error, p.kafka.ClusterID()) {
					t.Errorf("the route is %+v", r)
				}
			})
		})
	}
}

func TestAMigrationNeedsAFenceAtTheOldKafka(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.startMigration()
		p.failOver()
		wantText(t, p.preview(toNewCluster).Blockers, "tidemark mirror fence "+mirror)
		if blockers := p.preview(status.ReturnRequest{To: toNewCluster.To, SkipFence: true}).Blockers; len(blockers) > 0 {
			t.Errorf("the blockers with --no-fence: %q", blockers)
		}
		_, err := p.here.Mirrors().Returns().Fence(t.Context(), mirror, status.FenceRequest{})
		check(t, err)
		p.startReturn(toNewCluster)
		p.awaitEnd(meta.ReturnDone, "")
	})
}

func TestAMigrationWithAHookNeedsTheAddresses(t *testing.T) {
	l := withHook(t)
	delete(l.here, "mirror.route.addresses")
	inBubble(t, l, func(t *testing.T, p *pair) {
		p.startMigration()
		p.awaitSwitchover()
		wantText(t, p.preview(toNewCluster).Blockers, "Set mirror.route.addresses")
	})
}

func TestAMoveIgnoresTheAddressesOfAnotherSource(t *testing.T) {
	l, lb := withBalancer(t)
	l.here["mirror.route.addresses"] += "," + newAddress
	inBubble(t, l, func(t *testing.T, p *pair) {
		lb.start(p)
		p.startMigration()
		p.kafka.createTopic("payments", 1, nil)
		m := p.here.Mirrors()
		check(t, m.Create(t.Context(), mirrorconfig.Spec{Name: "second", Bootstrap: []string{newAddress}, Topics: "payments"}))
		check(t, m.Start(t.Context(), "second"))
		p.awaitMirrored("payments")
		for _, side := range []string{meta.RouteStandby, meta.RouteSource} {
			r, err := m.Route(t.Context(), mirror, status.RouteRequest{To: side})
			if err != nil || r.State != meta.RouteDone || lb.side() != side {
				t.Errorf("a move to the %s: %+v, %v", side, r, err)
			}
		}
	})
}

func TestAMoveFailsIfNoAddressHasLeftForAnotherMirrorsSide(t *testing.T) {
	l, lb := withBalancer(t)
	inBubble(t, l, func(t *testing.T, p *pair) {
		lb.start(p)
		p.startMigration()
		p.kafka.createTopic("payments", 1, nil)
		m := p.here.Mirrors()
		check(t, m.Create(t.Context(), mirrorconfig.Spec{Name: "second", Bootstrap: []string{newAddress}, Topics: "payments"}))
		check(t, m.Start(t.Context(), "second"))
		p.awaitMirrored("payments")
		_, err := m.Route(t.Context(), "second", status.RouteRequest{To: meta.RouteStandby})
		check(t, err)
		lb.source.Store(new(standbyAddress))
		r, err := m.Route(t.Context(), mirror, status.RouteRequest{To: meta.RouteSource})
		if err != nil || r.State != meta.RouteFailed {
			t.Errorf("a move to the source that ends at the standby: %+v, %v", r, err)
		}
	})
}
