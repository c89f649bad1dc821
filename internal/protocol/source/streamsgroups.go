package source

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// IsStreams reports whether this is a streams group (KIP-1071).
func (g GroupListing) IsStreams() bool { return strings.EqualFold(g.Type, "streams") }

func (w Writer) describeStreams(ctx context.Context, broker types.BrokerID, name string) (*kmsg.StreamsGroupDescribeResponseGroup, error) {
	resp, err := sendWrite[*kmsg.StreamsGroupDescribeResponse](ctx, w, broker, &kmsg.StreamsGroupDescribeRequest{Groups: []string{name}})
	if err != nil {
		return nil, err
	}
	if len(resp.Groups) != 1 {
		return nil, incomplete("StreamsGroupDescribe")
	}
	return &resp.Groups[0], nil
}

// ServesStreamsGroups asks any broker about a group, as ServesShareGroups does.
func (w Writer) ServesStreamsGroups(ctx context.Context, name string) (bool, error) {
	g, err := w.describeStreams(ctx, types.NoBroker, name)
	if errors.Is(err, ErrTooOld) {
		return false, nil
	}
	return err == nil && Code(g.ErrorCode) != CodeUnsupportedVersion, err
}

// Topology is the topology of a streams group, without its copartition groups.
type Topology = kmsg.StreamsGroupDescribeResponseGroupTopology

// InternalTopic is a changelog or repartition topic in a Topology.
type InternalTopic = kmsg.TopicInfo

// StreamsTopology returns a group's topology, or nil if it is no streams group.
func (w Writer) StreamsTopology(ctx context.Context, name string) (*Topology, error) {
	coordinator, err := w.coordinator(ctx, name)
	if err != nil {
		return nil, err
	}
	defer w.forgetCoordinator(name)
	g, err := w.describeStreams(ctx, coordinator, name)
	if err != nil || Code(g.ErrorCode) == errcode.GroupIDNotFound {
		return nil, err
	}
	if g.Topology == nil || len(g.Topology.Subtopologies) == 0 {
		return nil, Rejection(fmt.Sprintf("describe streams group %q", name), Code(g.ErrorCode), g.ErrorMessage)
	}
	return g.Topology, nil
}

// removeStreamsMembers leaves in the name of each member. Without an instance id, that removes a static member too.
func (w Writer) removeStreamsMembers(ctx context.Context, coordinator types.BrokerID, name string) (Code, error) {
	g, err := w.describeStreams(ctx, coordinator, name)
	if err != nil {
		return CodeNone, err
	}
	for _, m := range g.Members {
		leave := &kmsg.StreamsGroupHeartbeatRequest{Group: name, MemberID: m.MemberID, MemberEpoch: -1, RebalanceTimeoutMillis: -1}
		left, err := sendWrite[*kmsg.StreamsGroupHeartbeatResponse](ctx, w, coordinator, leave)
		if err != nil {
			return CodeNone, err
		}
		if code := Code(left.ErrorCode); code != CodeNone && code != errcode.UnknownMemberID {
			return code, nil
		}
	}
	return Code(g.ErrorCode), nil
}
