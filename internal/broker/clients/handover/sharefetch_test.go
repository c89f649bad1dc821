package handover

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/testkit/mirrortest"
)

// answerShareFetch acquires a record if the request allows it, and names another leader.
// Within a session, it leaves the partition out if there is nothing to report.
func answerShareFetch(in *kmsg.ShareFetchRequest, out *kmsg.ShareFetchResponse) {
	if in.ShareSessionEpoch > 0 && in.MaxRecords == 0 && !acknowledges(in) {
		return
	}
	p := kmsg.ShareFetchResponseTopicPartition{CurrentLeader: kmsg.ShareFetchResponseTopicPartitionCurrentLeader{LeaderID: 2, LeaderEpoch: epoch}}
	if in.MaxRecords > 0 {
		p.AcquiredRecords = []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{{}}
	}
	out.Topics = []kmsg.ShareFetchResponseTopic{{TopicID: mirrortest.TopicID, Partitions: []kmsg.ShareFetchResponseTopicPartition{p}}}
}

func (c *conn) shareFetch(session int32, acks int, code wire.ErrCode, acquired int) {
	c.t.Helper()
	part := kmsg.ShareFetchRequestTopicPartition{AcknowledgementBatches: make([]kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch, acks)}
	resp := c.send(&kmsg.ShareFetchRequest{Version: 2, ShareSessionEpoch: session, MaxRecords: 1,
		Topics: []kmsg.ShareFetchRequestTopic{{TopicID: mirrortest.TopicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{part}}}}).(*kmsg.ShareFetchResponse)
	got := kmsg.ShareFetchResponseTopicPartition{ErrorCode: resp.ErrorCode}
	if resp.ErrorCode == 0 {
		got = resp.Topics[0].Partitions[0]
	}
	if wire.ErrCode(got.ErrorCode) != code || len(got.AcquiredRecords) != acquired || got.CurrentLeader.LeaderEpoch == epoch {
		c.t.Errorf("session epoch %d: got %+v, want %s and %d ranges", session, got, code, acquired)
	}
}

func TestAShareConsumerIsPreparedAndThenRemoved(t *testing.T) {
	n := newNode(t)
	n.store(meta.Return{})
	c := n.connect("java")
	c.shareFetch(7, 1, wire.None, 0)
	c.shareFetch(8, 0, errcode.ShareSessionNotFound, 0)
	c.shareFetch(0, 0, wire.ErrNotLeaderOrFollower, 0)
	c.shareFetch(1, 0, wire.ErrNotLeaderOrFollower, 0)
	n.expect(1, 10)
	n.now += refreshMs
	c.shareFetch(2, 1, wire.ErrNotLeaderOrFollower, 0) // the consumer has new metadata by now
	n.expect(0, 10)
	c.shareFetch(3, 0, wire.None, 1)

	heartbeat := func(memberEpoch int32, want wire.ErrCode) {
		t.Helper()
		got := c.send(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberEpoch: memberEpoch}).(*kmsg.ShareGroupHeartbeatResponse).ErrorCode
		if wire.ErrCode(got) != want {
			t.Errorf("member epoch %d: error %d, want %s", memberEpoch, got, want)
		}
	}
	heartbeat(3, wire.None)
	n.store(meta.Return{ReleasedAt: 1})
	heartbeat(3, errcode.UnknownMemberID)
	if n.left != 1 {
		t.Errorf("%d members have left", n.left)
	}
	heartbeat(0, wire.ErrCoordinatorLoadInProgress)
}
