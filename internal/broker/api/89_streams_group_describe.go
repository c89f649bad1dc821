package api

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/streams"
	"tidemark/internal/protocol/wire"
)

// topologyDescriptionNotStored is what Kafka reports without a topology description plugin.
const topologyDescriptionNotStored int8 = 1

// StreamsGroupDescribe (key 89), versions 0 and 1. It needs DESCRIBE on each group and on its topology's topics.
func streamsGroupDescribe(c *Call, req *kmsg.StreamsGroupDescribeRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
	for _, id := range req.Groups {
		resp.Groups = append(resp.Groups, c.describeStreamsGroup(id, req))
	}
	return resp, nil
}

func (c *Call) describeStreamsGroup(id string, req *kmsg.StreamsGroupDescribeRequest) kmsg.StreamsGroupDescribeResponseGroup {
	out := kmsg.NewStreamsGroupDescribeResponseGroup()
	out.Group = id
	d, err := c.findStreamsGroup(id)
	if err != nil {
		out.ErrorCode, out.ErrorMessage = codeAndMessage(err)
		return out
	}
	out.State = string(d.State)
	out.Epoch, out.AssignmentEpoch = d.Epoch, d.TargetEpoch
	out.AssignorName = new(streams.Assignor)
	out.Topology = describedTopology(d.Topology)
	for _, m := range d.Members {
		out.Members = append(out.Members, describedStreamsMember(m))
	}
	if req.IncludeAuthorizedOperations {
		out.AuthorizedOperations = c.operations(acl.Group, id, allGroupOperations)
	}
	if req.IncludeTopologyDescription {
		out.TopologyDescriptionStatus = topologyDescriptionNotStored
	}
	return out
}

func (c *Call) findStreamsGroup(id string) (*streams.Description, error) {
	if err := c.admitStreams(acl.Describe, id); err != nil {
		return nil, err
	}
	if id == "" {
		return nil, errcode.InvalidGroupID
	}
	d, code := c.StreamsGroups.DescribeStreams(c.Ctx, id)
	switch {
	case code != errcode.None:
		return nil, code
	case d == nil:
		return nil, wire.Errorf(errcode.GroupIDNotFound, "Group %.300s not found.", id)
	case !c.quietly().mayDescribeTopics(d.Topology.Topics()):
		return nil, wire.Errorf(wire.ErrTopicAuthorizationFailed, "The group has topics that the client is not authorized to describe.")
	}
	return d, nil
}

func describedTopology(t streams.Topology) *kmsg.StreamsGroupDescribeResponseGroupTopology {
	parts := make([]kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology, len(t.Subtopologies))
	for i, s := range t.Subtopologies {
		parts[i] = kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID: s.ID, SourceTopics: s.Sources, RepartitionSinkTopics: s.RepartitionSinks,
			StateChangelogTopics: topicInfos(s.Changelogs), RepartitionSourceTopics: topicInfos(s.RepartitionSources),
		}
	}
	return &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: t.Epoch, Subtopologies: parts}
}

func topicInfos(topics []streams.InternalTopic) (infos []kmsg.TopicInfo) {
	for _, t := range topics {
		info := kmsg.TopicInfo{Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: t.ReplicationFactor}
		for _, config := range t.Configs {
			info.Configs = append(info.Configs, kmsg.TopicInfoConfig{Key: config.Key, Value: config.Value})
		}
		infos = append(infos, info)
	}
	return infos
}

func describedStreamsMember(m streams.MemberDescription) kmsg.StreamsGroupDescribeResponseGroupMember {
	out := kmsg.StreamsGroupDescribeResponseGroupMember{
		MemberID: m.ID, MemberEpoch: m.Epoch, InstanceID: nullable(m.InstanceID), RackID: nullable(m.RackID),
		ClientID: m.ClientID, ClientHost: m.ClientHost, TopologyEpoch: m.TopologyEpoch, ProcessID: m.ProcessID,
		TaskOffsets: describedTaskOffsets(m.Offsets), TaskEndOffsets: describedTaskOffsets(m.EndOffsets),
		Assignment: streamsAssignment(m.Assigned), TargetAssignment: streamsAssignment(m.Target),
	}
	if m.Endpoint != (streams.Endpoint{}) {
		out.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: m.Endpoint.Host, Port: m.Endpoint.Port}
	}
	for _, tag := range m.Tags {
		out.ClientTags = append(out.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: tag.Key, Value: tag.Value})
	}
	return out
}

func describedTaskOffsets(offsets streams.Offsets) (all []kmsg.TaskOffset) {
	for _, task := range slices.SortedFunc(maps.Keys(offsets), streams.Task.Compare) {
		all = append(all, kmsg.TaskOffset{SubtopologyID: task.Subtopology, Partition: task.Partition, Offset: offsets[task]})
	}
	return all
}
