package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/test/fixture/harness"
)

func TestClientsCannotLockOutAFollower(t *testing.T) {
	t.Parallel()
	for _, limit := range []string{"max.connections", "max.connections.per.ip"} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			c := harness.StartCluster(t, 2, harness.WithSetting(limit, "10"),
				harness.WithSetting("listeners", "PLAINTEXT://127.0.0.1:0,PEERS://127.0.0.1:0"),
				harness.WithSetting("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,PEERS:PLAINTEXT"),
				harness.WithSetting("inter.broker.listener.name", "PEERS"))
			c.CreateTopic(t, "t", []types.BrokerID{1, 2}, nil)
			stopMember(t, c, 2)
			c.AwaitISR(t, "t", 1)
			harness.Eventually(t, "clients reach the limit", func() bool {
				return c.Nodes[1].Client(t).Ping(harness.Context(t)) != nil
			})
			c.Restart(t, 2)
			c.AwaitISR(t, "t", 1, 2)
		})
	}
}

func TestConnectionOverrides(t *testing.T) {
	t.Parallel()
	const key = "max.connections.per.ip.overrides"
	b := harness.StartBroker(t, harness.WithSetting("max.connections.per.ip", "1"), harness.WithSetting(key, "127.0.0.1:50,[::1]:5"))
	var cl *kgo.Client
	for range 3 {
		cl = b.Client(t)
		if err := cl.Ping(harness.Context(t)); err != nil {
			t.Fatal(err)
		}
	}
	alterConfig(t, cl, kmsg.ConfigResourceTypeBroker, "", key, "127.0.0.1", kerr.InvalidRequest)
	alterConfig(t, cl, kmsg.ConfigResourceTypeBroker, "", key, "127.0.0.1:2", nil)
	if b.Client(t).Ping(harness.Context(t)) == nil {
		t.Error("a connection over the lowered limit was accepted")
	}
}
