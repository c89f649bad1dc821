package e2e

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/mirror"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

func startingFrom(position string) map[string]string {
	return map[string]string{"mirror.start.position": position}
}

func TestStartPositionOnThreeNodes(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t)
	source.CreateTopic(t, "t", 1, nil)
	source.Produce(t, "t", 0, "0", "1", "2")
	commit(t, source.Admin(t), "behind", "t", 1)
	c := harness.StartCluster(t, 3, quick...)
	mirrorOf(t, c.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Settings: startingFrom("latest")})
	for _, n := range c.Nodes {
		n.AwaitEnd(t, "t", 3)
	}
	source.Produce(t, "t", 0, "3")
	for _, n := range c.Nodes {
		n.AwaitEnd(t, "t", 4)
		if p := statusOf(t, n, "t", 0); p.Start != 3 || p.ChosenStart != 3 {
			t.Errorf("%+v", p)
		}
	}
	c.AwaitISR(t, "t", 1, 2, 3)
	failover(t, c.Nodes[1])
	if at := c.Nodes[1].Produce(t, "t", 0, "4"); at != 4 {
		t.Errorf("first write after the failover is at %d", at)
	}
}

func TestStartPositionWaitsOnlyForExistingTopics(t *testing.T) {
	t.Parallel()
	k, c := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "slow"))
	produceTo(t, c, "slow", 0, "0", "1")
	var available atomic.Bool
	intercept(k, func(req *kmsg.ListOffsetsRequest) kmsg.Response {
		if available.Load() {
			return nil
		}
		return offsetsResponseFor(req, kerr.LeaderNotAvailable.Code, nil)
	})
	standby := startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: k.ListenAddrs(), Settings: startingFrom("latest")})
	harness.Eventually(t, "the first discovery has ended", func() bool {
		m, _ := standby.Image().Mirror("m")
		return slices.Equal(m.Record.PendingStart.Topics, []string{"slow"})
	})
	standby.Stop(t)
	if _, err := kadm.NewClient(c).CreateTopic(harness.Context(t), 1, 1, nil, "later"); err != nil {
		t.Fatal(err)
	}
	produceTo(t, c, "later", 0, "0", "1")
	available.Store(true)
	standby = standby.Restart(t)
	for topic, start := range map[string]int64{"slow": 2, "later": 0} {
		awaitEnd(t, standby, topic, 0, 2)
		if p := statusOf(t, standby, topic, 0); int64(p.Start) != start || p.ChosenStart != p.Start {
			t.Errorf("%+v, want start %d", p, start)
		}
	}
	if _, err := standby.Mirrors().Alter(harness.Context(t), "m", mirror.Alteration{Settings: startingFrom("earliest")}); !errors.Is(err, mirrorconfig.ErrSpec) {
		t.Errorf("altering the position: %v", err)
	}
	for _, bad := range []string{"", "end", "1000", "2026-03-01T08:00:00", "1969-12-31T23:59:59.999Z", "9999-01-01"} {
		spec := mirrorconfig.Spec{Name: "bad", Bootstrap: k.ListenAddrs(), Settings: startingFrom(bad)}
		if err := standby.Mirrors().Create(harness.Context(t), spec); !errors.Is(err, mirrorconfig.ErrSpec) {
			t.Errorf("position %q: %v", bad, err)
		}
	}
}
