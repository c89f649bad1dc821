package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/share"
	"tidemark/internal/protocol/wire"
)

// ShareGroupDescribe (key 77), version 1: the members of share groups. It needs DESCRIBE on each
// group and on the topics of its members. Any other group is GROUP_ID_NOT_FOUND.
func shareGroupDescribe(c *Call, req *kmsg.ShareGroupDescribeRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	for _, id := range req.GroupIDs {
		out := kmsg.NewShareGroupDescribeResponseGroup()
		out.GroupID = id
		d, err := c.describeShareGroup(id)
		out.ErrorCode, out.ErrorMessage = codeAndMessage(err)
		if err == nil {
			out.GroupState, out.GroupEpoch, out.AssignmentEpoch, out.Assignor = d.State.String(), d.Epoch, d.Epoch, share.Assignor
			out.Members = shareMembers(d)
		}
		if err == nil && req.IncludeAuthorizedOperations {
			out.AuthorizedOperations = c.operations(acl.Group, id, allGroupOperations)
		}
		resp.Groups = append(resp.Groups, out)
	}
	return resp, nil
}

func (c *Call) describeShareGroup(id string) (d group.ShareDescription, err error) {
	if err := c.admitShare(acl.Describe, id); err != nil {
		return d, err
	}
	if id == "" {
		return d, errcode.InvalidGroupID
	}
	d = c.ShareGroups.DescribeShare(c.Ctx, id)
	if d.Code != errcode.None {
		return d, groupError(d.Code, d.Message)
	}
	for _, m := range d.Members {
		if !c.quietly().mayDescribeTopics(m.Topics) {
			return d, wire.Errorf(wire.ErrTopicAuthorizationFailed, "The group has topics that the client is not authorized to describe.")
		}
	}
	return d, nil
}

// groupError returns a coordinator's code and optional message as an error, or nil.
func groupError(code errcode.Code, message string) error {
	switch {
	case code == errcode.None:
		return nil
	case message == "":
		return code
	}
	return wire.Errorf(code, "%s", message)
}

func shareMembers(d group.ShareDescription) (members []kmsg.ShareGroupDescribeResponseGroupMember) {
	for _, m := range d.Members {
		out := kmsg.ShareGroupDescribeResponseGroupMember{
			MemberID: m.ID, RackID: nullable(m.RackID), MemberEpoch: m.Epoch, ClientID: m.ClientID, ClientHost: m.ClientHost, SubscribedTopicNames: m.Topics,
		}
		for id, numbers := range byTopic(m.Assignment) {
			topic := kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{TopicID: id, Topic: d.Topics[id], Partitions: numbers}
			out.Assignment.TopicPartitions = append(out.Assignment.TopicPartitions, topic)
		}
		members = append(members, out)
	}
	return members
}
