package handover

import (
	"context"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/consumer"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/testkit/mirrortest"
)

func TestJavaForgetsTheTopicIDsOfARegularExpressionBeforeItLeaves(t *testing.T) {
	const java = "apache-kafka-java"
	for name, c := range map[string]struct {
		software, regex string
		kafkaID         types.TopicID
		forgets, isSlow bool
	}{
		"Kafka has another id":   {java, "t.*", types.TopicID{9}, true, false},
		"a slow revocation":      {java, "t.*", types.TopicID{9}, true, true},
		"Kafka has the same id":  {java, "t.*", mirrortest.TopicID, false, false},
		"a subscription by name": {java, "", types.TopicID{9}, false, false},
		"another library":        {"librdkafka", "t.*", types.TopicID{9}, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.kafkaID = c.kafkaID
			n.DescribeConsumer = func(context.Context, string) (d group.ConsumerDescription, _ errcode.Code) {
				d.Members = slices.Grow(d.Members, 1)[:1]
				d.Members[0].ID, d.Members[0].Regex = "m", c.regex
				d.Members[0].Owned = []consumer.Partition{{}}
				return d, errcode.None
			}
			member := n.connect(c.software)
			var owned []kmsg.ConsumerGroupHeartbeatRequestTopic
			beat := func() *kmsg.ConsumerGroupHeartbeatResponse {
				req := &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "m", MemberEpoch: 3, Topics: owned}
				return member.send(req).(*kmsg.ConsumerGroupHeartbeatResponse)
			}
			n.store(meta.Return{ReleasedAt: 1})
			if c.forgets {
				for range 2 { // the application may still commit
					got := beat()
					if got.ErrorCode != 0 || got.Assignment == nil || n.left > 0 {
						t.Fatalf("the heartbeat gets %+v after %d leaves, want an empty assignment", got, n.left)
					}
				}
			}
			if c.isSlow {
				n.now += revocationMs
			} else if c.forgets {
				owned = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			}
			if got := errcode.Code(beat().ErrorCode); got != errcode.UnknownMemberID || n.left != 1 {
				t.Errorf("the heartbeat gets %s after %d leaves, want the end of the membership", got, n.left)
			}
		})
	}
}
