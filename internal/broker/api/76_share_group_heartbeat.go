package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/share"
	"tidemark/internal/protocol/wire"
)

// ShareGroupHeartbeat (key 76), version 1: a member joins (epoch 0), stays or leaves (-1).
// It needs READ on the group and DESCRIBE on the topics that it names.
//
// A member of a group that does not exist gets UNKNOWN_MEMBER_ID and joins again. Kafka answers
// GROUP_ID_NOT_FOUND, which would stop Java's consumer after a failover.
func shareGroupHeartbeat(c *Call, req *kmsg.ShareGroupHeartbeatRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.ShareGroupHeartbeatResponse)
	err := c.admitShare(acl.Read, req.GroupID)
	if err == nil && !c.mayDescribeTopics(req.SubscribedTopicNames) {
		err = wire.ErrTopicAuthorizationFailed
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		return resp, nil
	}
	a := c.ShareGroups.ShareHeartbeat(c.Ctx, group.ShareHeartbeat{Group: req.GroupID, Heartbeat: share.Heartbeat{
		MemberID: req.MemberID, Epoch: req.MemberEpoch, RackID: req.RackID, ClientID: c.Req.ClientID, ClientHost: clientHost(c.Req), Topics: req.SubscribedTopicNames,
	}})
	if a.Code != errcode.None {
		resp.ErrorCode, resp.ErrorMessage = wireCode(a.Code), nullable(a.Message)
		return resp, nil
	}
	resp.MemberID, resp.MemberEpoch, resp.HeartbeatIntervalMillis = &req.MemberID, a.Epoch, int32(a.HeartbeatInterval)
	if a.HasAssignment {
		resp.Assignment = &kmsg.ShareGroupHeartbeatResponseAssignment{}
		for id, numbers := range byTopic(a.Assignment) {
			topic := kmsg.ShareGroupHeartbeatResponseAssignmentTopicPartition{TopicID: id, Partitions: numbers}
			resp.Assignment.TopicPartitions = append(resp.Assignment.TopicPartitions, topic)
		}
	}
	return resp, nil
}

func (c *Call) mayDescribeTopics(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !c.mayTopic(acl.Describe, name) })
}
