package tokafka

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/mirror/status"
)

func TestAReplicaOutsideTheISRDoesNotSpeakForTheCluster(t *testing.T) {
	inBubble(t, layout{threeNodes: true}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, nil)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		p.splitAtLeader("orders")
		behind := p.others[0]
		p.holdBack("orders", behind)
		p.kafka.produce("orders", "b", "c")
		_, end := p.kafka.bounds("orders")
		groups := []string{"g1", "g2", "g3", "g4", "g5", "g6", "g7", "g8"} // some are coordinated by each node
		for _, group := range groups {
			p.kafka.commit(group, "orders", end)
		}
		await(t, "all offsets have followed", func() bool {
			return !slices.ContainsFunc(groups, func(group string) bool { return p.here.committed(group, "orders") != end })
		})
		if _, at := behind.bounds("orders"); at == end {
			t.Fatal("the replica has caught up")
		}
		result, err := behind.Mirrors().Verify(t.Context(), mirror, func(status.Verify) {})
		check(t, err)
		if !result.Equal || result.NotHere != 1 {
			t.Errorf("the verification has %+v", result)
		}
	})
}

// holdBack takes a follower out of the ISR, and throttles it as a rebalance does.
func (p *pair) holdBack(topic string, follower *node) {
	set := func(key, value string) []kadm.AlterConfig { return []kadm.AlterConfig{{Name: key, Value: &value}} }
	_, err := p.here.admin.AlterTopicConfigs(p.t.Context(), set("follower.replication.throttled.replicas", "*"), topic)
	check(p.t, err)
	_, err = p.here.admin.AlterBrokerConfigs(p.t.Context(), set("follower.replication.throttled.rate", "1"))
	check(p.t, err)
	follower.stop()
	for range 12 {
		p.kafka.produce(topic, strings.Repeat("x", 200_000))
	}
	time.Sleep(10 * time.Second)
	follower.start()
	time.Sleep(10 * time.Second)
}
