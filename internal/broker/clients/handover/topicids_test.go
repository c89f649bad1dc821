package handover

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/testkit/mirrortest"
)

func TestJavaForgetsTheTopicIDsOfARegularExpressionBeforeItLeaves(t *testing.T) {
	const java = "apache-kafka-java"
	for name, c := range map[string]struct {
		software, regex string
		kafkaID         types.TopicID
		forgets         bool
	}{
		"Kafka has another id":   {java, "t.*", types.TopicID{9}, true},
		"Kafka has the same id":  {java, "t.*", mirrortest.TopicID, false},
		"a subscription by name": {java, "", types.TopicID{9}, false},
		"another library":        {"librdkafka", "t.*", types.TopicID{9}, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.kafkaID = c.kafkaID
			n.DescribeConsumer = func(context.Context, string) (d group.ConsumerDescription, _ errcode.Code) {
				d.Members = slices.Grow(d.Members, 1)[:1]
				d.Members[0].ID, d.Members[0].Regex = "m", c.regex
				return d, errcode.None
			}
			member := n.connect(c.software)
			beat := func() *kmsg.ConsumerGroupHeartbeatResponse {
				req := &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "m", MemberEpoch: 3}
				return member.send(req).(*kmsg.ConsumerGroupHeartbeatResponse)
			}
			n.store(meta.Return{ReleasedAt: 1})
			if c.forgets {
				got := beat()
				if got.ErrorCode != 0 || got.Assignment == nil || got.HeartbeatIntervalMillis != 1 || n.left > 0 {
					t.Fatalf("the first heartbeat gets %+v after %d leaves, want an empty assignment", got, n.left)
				}
			}
			if got := errcode.Code(beat().ErrorCode); got != errcode.UnknownMemberID || n.left != 1 {
				t.Errorf("the heartbeat gets %s after %d leaves, want the end of the membership", got, n.left)
			}
		})
	}
}
