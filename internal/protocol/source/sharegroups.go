package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// IsShare reports whether the group is a share group (KIP-932).
func (g GroupListing) IsShare() bool { return strings.EqualFold(g.Type, "share") }

// ShareOffsets is GroupOffsets for share groups. It returns their start offsets, with the given
// metadata and without a leader epoch, because Kafka reports its leader's and not a record's.
//
// It never sends ReadShareGroupState, which would fence the source's partition leader.
func (c *Client) ShareOffsets(ctx context.Context, groups []string, metadata string) map[string]GroupOffsets {
	return c.atCoordinators(ctx, groups, func(id types.BrokerID, groups []string, out map[string]GroupOffsets) {
		for chunk := range slices.Chunk(groups, groupsPerRequest) {
			c.fetchShareOffsets(ctx, id, chunk, metadata, out)
		}
	})
}

// shareDescribeTimeout must be shorter than the half minute for which Kafka retries an unavailable
// share coordinator. It then reports the partitions as having no start offset, without an error.
const shareDescribeTimeout = 10 * time.Second

// shareFirstTimeout ends a first attempt early. Kafka has been seen to hold a request that meets the deletion of one
// of the group's topics.
const shareFirstTimeout = 3 * time.Second

func (c *Client) describeShareOffsets(
	ctx context.Context, id types.BrokerID, groups []string, timeout time.Duration,
) (resp *kmsg.DescribeShareGroupOffsetsResponse, address string, err error) {
	req := &kmsg.DescribeShareGroupOffsetsRequest{}
	for _, name := range groups {
		req.Groups = append(req.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: name}) // null topics select all
	}
	cn, err := c.brokerConn(ctx, id, purposeShareOffsets)
	if err != nil {
		return nil, "", err
	}
	req.Version, err = cn.versions.choose(cn.address, req.Key())
	if err != nil {
		return nil, "", err
	}
	kr, err := cn.askAt(ctx, req, min(c.cfg.RequestTimeout, timeout))
	if errors.Is(err, ErrTimeout) {
		err = fmt.Errorf("%w; Kafka's share coordinator may be unavailable, so check the leaders of __share_group_state", err)
	}
	if err != nil {
		return nil, "", err
	}
	return kr.(*kmsg.DescribeShareGroupOffsetsResponse), cn.address, nil
}

func (c *Client) fetchShareOffsets(ctx context.Context, id types.BrokerID, groups []string, metadata string, out map[string]GroupOffsets) {
	resp, address, err := c.describeShareOffsets(ctx, id, groups, shareFirstTimeout)
	if errors.Is(err, ErrTimeout) {
		resp, address, err = c.describeShareOffsets(ctx, id, groups, shareDescribeTimeout)
	}
	if err != nil {
		c.failGroups(groups, err, out)
		return
	}
	for _, name := range groups {
		out[name] = GroupOffsets{Err: protocolError(address, "DescribeShareGroupOffsets", "no response for group %q", name)}
	}
	for _, described := range resp.Groups {
		switch name := described.GroupID; {
		case !slices.Contains(groups, name):
		case described.ErrorCode != 0:
			c.failGroups([]string{name}, answerError(address, "DescribeShareGroupOffsets", Code(described.ErrorCode), "group "+name), out)
		default:
			out[name] = startOffsets(address, described.Topics, metadata)
		}
	}
}

// startOffsets reads one group's response. Kafka fails each partition whose lag it cannot compute,
// such as one without a leader.
func startOffsets(address string, topics []kmsg.DescribeShareGroupOffsetsResponseGroupTopic, metadata string) GroupOffsets {
	g := GroupOffsets{Offsets: map[types.TopicPartition]CommittedOffset{}, Unreadable: map[types.TopicPartition]error{}}
	for _, t := range topics {
		for _, p := range t.Partitions {
			switch tp := (types.TopicPartition{Topic: t.Topic, Partition: p.Partition}); {
			case p.ErrorCode != 0:
				g.Unreadable[tp] = answerError(address, "DescribeShareGroupOffsets", Code(p.ErrorCode), "start offset of "+tp.String())
			case p.StartOffset < 0:
				g.Unstarted = append(g.Unstarted, tp)
			default:
				g.add(t.Topic, p.Partition, p.StartOffset, int32(types.NoLeaderEpoch), &metadata)
			}
		}
	}
	return g
}

// FirstUnreadable returns the cause for the first of the unreadable partitions that matter, or nil.
func (g GroupOffsets) FirstUnreadable(matters func(types.TopicPartition) bool) error {
	inOrder := func(a, b types.TopicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	}
	for _, tp := range slices.SortedFunc(maps.Keys(g.Unreadable), inOrder) {
		if matters(tp) {
			return g.Unreadable[tp]
		}
	}
	return nil
}

// GroupConfigs asks for the configs in force for groups, which need not exist.
func (c *Client) GroupConfigs(ctx context.Context, groups []string) (map[string]TopicConfigs, error) {
	return c.configs(ctx, kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigSourceGroupConfig, groups)
}

// ConfiguredGroups lists the groups that have configs of their own (KIP-1142).
func (c *Client) ConfiguredGroups(ctx context.Context) (names []string, err error) {
	req := &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}}
	err = c.anyBroker(ctx, func(cn *conn) error {
		kr, err := cn.ask(ctx, req)
		if err != nil {
			return err
		}
		resp := kr.(*kmsg.ListConfigResourcesResponse)
		if resp.ErrorCode != 0 {
			return answerError(cn.address, "ListConfigResources", Code(resp.ErrorCode), "")
		}
		for _, resource := range resp.ConfigResources {
			names = append(names, resource.Name)
		}
		return nil
	})
	return names, err
}

// AlterGroupConfigs is AlterConfigs for groups.
func (w Writer) AlterGroupConfigs(ctx context.Context, values ConfigValues, validateOnly bool) error {
	return w.alterConfigs(ctx, values, validateOnly, func(name string) (kmsg.ConfigResourceType, kmsg.ConfigSource, string) {
		return kmsg.ConfigResourceTypeGroupConfig, kmsg.ConfigSourceGroupConfig, fmt.Sprintf("configs of group %q", name)
	})
}

// ServesShareGroups asks any broker about a group. Looking for its coordinator could create Kafka's offsets topic.
func (w Writer) ServesShareGroups(ctx context.Context, name string) (bool, error) {
	none := []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{} // null would select all, and wait for the share coordinator
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: name, Topics: none}}}
	resp, err := sendWrite[*kmsg.DescribeShareGroupOffsetsResponse](ctx, w, types.NoBroker, req)
	switch {
	case errors.Is(err, ErrTooOld):
		return false, nil
	case err != nil:
		return false, err
	case len(resp.Groups) != 1:
		return false, incomplete("DescribeShareGroupOffsets")
	}
	return Code(resp.Groups[0].ErrorCode) != CodeUnsupportedVersion, nil
}

// AlterShareOffsets sets the start offsets of a share group without members, and creates the group
// if it is missing. An OffsetCommit would create a consumer group of that name instead.
func (w Writer) AlterShareOffsets(ctx context.Context, name string, offsets []GroupPosition) error {
	coordinator, err := w.coordinator(ctx, name)
	if err != nil {
		return err
	}
	defer w.forgetCoordinator(name)
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: name}
	grouped(offsets, func(o GroupPosition) types.TopicPartition { return o.TopicPartition },
		func(topic string) {
			req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: topic})
		},
		func(o GroupPosition) {
			t := &req.Topics[len(req.Topics)-1]
			t.Partitions = append(t.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: o.Partition, StartOffset: int64(o.Offset)})
		})
	resp, err := sendWrite[*kmsg.AlterShareGroupOffsetsResponse](ctx, w, coordinator, req)
	if err != nil {
		return err
	}
	code := resp.ErrorCode
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			code = cmp.Or(code, p.ErrorCode)
		}
	}
	return Rejection(fmt.Sprintf("AlterShareGroupOffsets of group %q", name), Code(code), resp.ErrorMessage)
}

// DeleteShareOffsets removes a share group's start offsets on all partitions of topics.
func (w Writer) DeleteShareOffsets(ctx context.Context, name string, topics []string) error {
	coordinator, err := w.coordinator(ctx, name)
	if err != nil {
		return err
	}
	defer w.forgetCoordinator(name)
	req := &kmsg.DeleteShareGroupOffsetsRequest{GroupID: name}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.DeleteShareGroupOffsetsRequestTopic{Topic: topic})
	}
	resp, err := sendWrite[*kmsg.DeleteShareGroupOffsetsResponse](ctx, w, coordinator, req)
	if err != nil {
		return err
	}
	code := resp.ErrorCode
	for _, t := range resp.Topics {
		code = cmp.Or(code, t.ErrorCode)
	}
	return Rejection(fmt.Sprintf("DeleteShareGroupOffsets of group %q", name), Code(code), resp.ErrorMessage)
}

// removeShareMembers leaves in the name of each member.
func (w Writer) removeShareMembers(ctx context.Context, coordinator types.BrokerID, name string) (Code, error) {
	described, err := sendWrite[*kmsg.ShareGroupDescribeResponse](ctx, w, coordinator, &kmsg.ShareGroupDescribeRequest{GroupIDs: []string{name}})
	if err != nil {
		return CodeNone, err
	}
	if len(described.Groups) != 1 {
		return CodeNone, incomplete("ShareGroupDescribe")
	}
	for _, m := range described.Groups[0].Members {
		left, err := sendWrite[*kmsg.ShareGroupHeartbeatResponse](ctx, w, coordinator, &kmsg.ShareGroupHeartbeatRequest{GroupID: name, MemberID: m.MemberID, MemberEpoch: -1})
		if err != nil {
			return CodeNone, err
		}
		if code := Code(left.ErrorCode); code != CodeNone && code != errcode.UnknownMemberID {
			return code, nil
		}
	}
	return Code(described.Groups[0].ErrorCode), nil
}
