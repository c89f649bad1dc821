package tokafka

import (
	"testing"

	"tidemark/internal/mirror/status"
)

func TestAGroupWithMembersGetsItsPositionOfTheCutover(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.returnWithOneBehind(func(topic string) { p.kafka.produce(topic, "newer") })
		p.silenceKafka()
		p.here.joinClassic("readers")
		p.here.failOverWith(status.FailoverOrder{GroupsAhead: status.GroupsReread})
		p.here.wantOffset("readers", "orders", 1)
	})
}
