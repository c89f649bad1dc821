package tokafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// ClickHouse's own client joins its group at Kafka before it has requested metadata. As the group's leader it then does
// so on the connection that has named the coordinator, and starts over if that fails.
func TestClickHouseFindsItsCoordinatorAndThenKafka(t *testing.T) {
	inBubble(t, distantWithHook(t), func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		p.failOver()
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")

		clickHouse := p.as("ClickHouse")
		find := func() kmsg.FindCoordinatorResponseCoordinator {
			req := &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"billing"}}
			found, err := req.RequestWith(t.Context(), clickHouse)
			check(t, err)
			return found.Coordinators[0]
		}
		first, second := find(), find()
		if first.ErrorCode != 0 || first.NodeID == int32(p.here.NodeID()) {
			t.Errorf("the coordinator is %+v", first)
		}
		if second.NodeID == first.NodeID {
			t.Errorf("both responses name the node %d, so the client would keep its connection to a wrong broker", first.NodeID)
		}
		if !p.learnsPrimary(clickHouse) {
			t.Error("the metadata keeps the client here")
		}
	})
}
