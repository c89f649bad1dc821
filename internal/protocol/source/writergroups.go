package source

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// RemoveMembers ends every membership of a group. A member that is still running joins again.
func (w Writer) RemoveMembers(ctx context.Context, g GroupListing) error {
	coordinator, err := w.coordinator(ctx, g.ID)
	if err != nil {
		return err
	}
	defer w.forgetCoordinator(g.ID)
	remove := w.removeClassicMembers
	if strings.EqualFold(g.Type, "consumer") {
		remove = w.removeConsumerMembers
	} else if g.IsShare() {
		remove = w.removeShareMembers
	} else if g.IsStreams() {
		remove = w.removeStreamsMembers
	}
	code, err := remove(ctx, coordinator, g.ID)
	if err != nil || code == errcode.UnknownMemberID || code == errcode.GroupIDNotFound {
		return err
	}
	return Rejection(fmt.Sprintf("remove the members of group %q", g.ID), code, nil)
}

func (w Writer) removeClassicMembers(ctx context.Context, coordinator types.BrokerID, group string) (Code, error) {
	described, err := sendWrite[*kmsg.DescribeGroupsResponse](ctx, w, coordinator, &kmsg.DescribeGroupsRequest{Groups: []string{group}})
	if err != nil {
		return CodeNone, err
	}
	if len(described.Groups) != 1 {
		return CodeNone, incomplete("DescribeGroups")
	}
	req := &kmsg.LeaveGroupRequest{Group: group}
	for _, m := range described.Groups[0].Members {
		req.Members = append(req.Members, kmsg.LeaveGroupRequestMember{MemberID: m.MemberID, InstanceID: m.InstanceID})
	}
	if len(req.Members) == 0 {
		return Code(described.Groups[0].ErrorCode), nil
	}
	left, err := sendWrite[*kmsg.LeaveGroupResponse](ctx, w, coordinator, req)
	if err != nil {
		return CodeNone, err
	}
	return Code(left.ErrorCode), nil
}

// removeConsumerMembers leaves in the name of each member (KIP-848). Without an instance id,
// that removes a static member too.
func (w Writer) removeConsumerMembers(ctx context.Context, coordinator types.BrokerID, group string) (Code, error) {
	described, err := sendWrite[*kmsg.ConsumerGroupDescribeResponse](ctx, w, coordinator, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}})
	if err != nil {
		return CodeNone, err
	}
	if len(described.Groups) != 1 {
		return CodeNone, incomplete("ConsumerGroupDescribe")
	}
	for _, m := range described.Groups[0].Members {
		left, err := sendWrite[*kmsg.ConsumerGroupHeartbeatResponse](ctx, w, coordinator,
			&kmsg.ConsumerGroupHeartbeatRequest{Group: group, MemberID: m.MemberID, MemberEpoch: -1, RebalanceTimeoutMillis: -1})
		if err != nil {
			return CodeNone, err
		}
		if code := Code(left.ErrorCode); code != CodeNone && code != errcode.UnknownMemberID {
			return code, nil
		}
	}
	return Code(described.Groups[0].ErrorCode), nil
}

// DeleteOffsets removes a group's offsets on partitions.
func (w Writer) DeleteOffsets(ctx context.Context, group string, partitions []types.TopicPartition) error {
	coordinator, err := w.coordinator(ctx, group)
	if err != nil {
		return err
	}
	defer w.forgetCoordinator(group)
	req := &kmsg.OffsetDeleteRequest{Group: group}
	grouped(partitions, func(tp types.TopicPartition) types.TopicPartition { return tp },
		func(name string) { req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: name}) },
		func(tp types.TopicPartition) {
			t := &req.Topics[len(req.Topics)-1]
			t.Partitions = append(t.Partitions, kmsg.OffsetDeleteRequestTopicPartition{Partition: tp.Partition})
		})
	resp, err := sendWrite[*kmsg.OffsetDeleteResponse](ctx, w, coordinator, req)
	if err != nil {
		return err
	}
	code := resp.ErrorCode
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
	}
	return Rejection(fmt.Sprintf("OffsetDelete of group %q", group), Code(code), nil)
}
