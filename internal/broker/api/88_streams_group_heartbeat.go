package api

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/streams"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// StreamsGroupHeartbeat (key 88), versions 0 and 1: a Kafka Streams thread joins, stays or leaves.
// It needs READ on the group, and a join needs DESCRIBE on the topology's topics.
func streamsGroupHeartbeat(c *Call, req *kmsg.StreamsGroupHeartbeatRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.StreamsGroupHeartbeatResponse)
	resp.Status = []kmsg.StreamsGroupHeartbeatResponseStatus{} // null would leave the member's last statuses in force
	h := c.streamsHeartbeatOf(req)
	if err := c.checkStreamsHeartbeat(req, h.Topology); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		return resp, nil
	}
	r := c.StreamsGroups.StreamsHeartbeat(c.Ctx, group.StreamsHeartbeat{Group: req.Group, Heartbeat: h})
	if r.Code != errcode.None {
		resp.ErrorCode, resp.ErrorMessage = wireCode(r.Code), nullable(r.Message)
		return resp, nil
	}
	resp.MemberID, resp.MemberEpoch = req.MemberID, r.Epoch
	if r.Epoch < 0 {
		return resp, nil
	}
	resp.HeartbeatIntervalMillis = int32(r.Settings.HeartbeatInterval)
	resp.TaskOffsetIntervalMillis = int32(r.Settings.TaskOffsetInterval)
	resp.AcceptableRecoveryLag = r.Settings.RecoveryLag
	resp.EndpointInformationEpoch = r.EndpointEpoch
	resp.PartitionsByUserEndpoint = partitionsByEndpoint(r.Endpoints)
	if r.Tasks != nil {
		a := streamsAssignment(r.Tasks)
		resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks = a.ActiveTasks, a.StandbyTasks, a.WarmupTasks
	}
	for _, s := range r.Statuses {
		if s.Code == streams.MissingInternalTopics {
			s.Detail += c.createInternalTopics(r.Topology, r.Missing)
		}
		if s.Code != streams.MissingClientTags || req.Version >= 1 {
			resp.Status = append(resp.Status, kmsg.StreamsGroupHeartbeatResponseStatus{StatusCode: int8(s.Code), StatusDetail: s.Detail})
		}
	}
	return resp, nil
}

func (c *Call) checkStreamsHeartbeat(req *kmsg.StreamsGroupHeartbeatRequest, topology *streams.Topology) error {
	if err := c.admitStreams(acl.Read, req.Group); err != nil {
		return err
	}
	if topology != nil {
		if err := c.checkTopologyTopics(req.Topology, topology.Topics()); err != nil {
			return err
		}
	}
	isNull := []bool{req.ActiveTasks == nil, req.StandbyTasks == nil, req.WarmupTasks == nil}
	if slices.Contains(isNull, true) && slices.Contains(isNull, false) {
		return wire.Errorf(wire.ErrInvalidRequest, "A heartbeat must have all three task lists or none.")
	}
	return nil
}

func (c *Call) checkTopologyTopics(in *kmsg.StreamsGroupHeartbeatRequestTopology, topics []string) error {
	for _, name := range topics {
		if IsInternalTopic(name) || name == "__cluster_metadata" || !validTopicName(name) {
			return wire.Errorf(errcode.StreamsInvalidTopology, "A topology cannot use the topic name %.300q.", name)
		}
	}
	if !c.mayDescribeTopics(topics) {
		return wire.ErrTopicAuthorizationFailed
	}
	for _, s := range in.Subtopologies {
		if len(s.SourceTopicRegex) > 0 {
			return wire.Errorf(wire.ErrInvalidRequest, "Streams groups do not support source topic patterns.")
		}
	}
	return nil
}

func (c *Call) streamsHeartbeatOf(req *kmsg.StreamsGroupHeartbeatRequest) streams.Heartbeat {
	h := streams.Heartbeat{
		MemberID: req.MemberID, Epoch: req.MemberEpoch, EndpointEpoch: req.EndpointInformationEpoch,
		InstanceID: req.InstanceID, RackID: req.RackID, ProcessID: req.ProcessID,
		ClientID: c.Req.ClientID, ClientHost: clientHost(c.Req), RebalanceTimeout: types.Millis(req.RebalanceTimeoutMillis),
		Topology: topologyOf(req.Topology), Offsets: taskOffsetsOf(req.TaskOffsets), EndOffsets: taskOffsetsOf(req.TaskEndOffsets),
		Shutdown: req.ShutdownApplication,
	}
	if e := req.UserEndpoint; e != nil {
		h.Endpoint = &streams.Endpoint{Host: e.Host, Port: e.Port}
	}
	if req.ClientTags != nil {
		h.Tags = []streams.Pair{}
	}
	for _, tag := range req.ClientTags {
		h.Tags = append(h.Tags, streams.Pair{Key: tag.Key, Value: tag.Value})
	}
	if req.ActiveTasks != nil {
		h.Owned = streams.Tasks{}
		addTasks(h.Owned, req.WarmupTasks, streams.Warmup)
		addTasks(h.Owned, req.StandbyTasks, streams.Standby)
		addTasks(h.Owned, req.ActiveTasks, streams.Active)
	}
	return h
}

func addTasks(to streams.Tasks, lists []kmsg.TaskIDs, role streams.Role) {
	for _, list := range lists {
		for _, n := range list.Partitions {
			to[streams.Task{Subtopology: list.SubtopologyID, Partition: n}] = role
		}
	}
}

func taskOffsetsOf(in []kmsg.TaskOffset) streams.Offsets {
	if in == nil {
		return nil
	}
	offsets := streams.Offsets{}
	for _, o := range in {
		offsets[streams.Task{Subtopology: o.SubtopologyID, Partition: o.Partition}] = o.Offset
	}
	return offsets
}

func topologyOf(in *kmsg.StreamsGroupHeartbeatRequestTopology) *streams.Topology {
	if in == nil {
		return nil
	}
	t := &streams.Topology{Epoch: in.Epoch}
	for _, s := range in.Subtopologies {
		part := streams.Subtopology{
			ID: s.SubtopologyID, Sources: s.SourceTopics, RepartitionSinks: s.RepartitionSinkTopics,
			Changelogs: internalTopicsOf(s.StateChangelogTopics), RepartitionSources: internalTopicsOf(s.RepartitionSourceTopics),
		}
		for _, g := range s.CopartitionGroups {
			indexes := streams.Copartition{Sources: g.SourceTopics, RepartitionSources: g.RepartitionSourceTopics}
			part.Copartitions = append(part.Copartitions, indexes)
		}
		t.Subtopologies = append(t.Subtopologies, part)
	}
	return t
}

func internalTopicsOf(in []kmsg.TopicInfo) (topics []streams.InternalTopic) {
	for _, info := range in {
		t := streams.InternalTopic{Name: info.Topic, Partitions: info.NumPartitions, ReplicationFactor: info.ReplicationFactor}
		for _, config := range info.Configs {
			t.Configs = append(t.Configs, streams.Pair{Key: config.Key, Value: config.Value})
		}
		topics = append(topics, t)
	}
	return topics
}

func partitionsByEndpoint(endpoints []streams.EndpointPartitions) []kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint {
	type active = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition
	type standby = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition
	if endpoints == nil {
		return nil
	}
	all := make([]kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint, len(endpoints))
	for i, e := range endpoints {
		out := &all[i]
		out.UserEndpoint = kmsg.Endpoint{Host: e.Host, Port: e.Port}
		for _, topic := range slices.Sorted(maps.Keys(e.Active)) {
			out.ActivePartitions = append(out.ActivePartitions, active{Topic: topic, Partitions: e.Active[topic]})
		}
		for _, topic := range slices.Sorted(maps.Keys(e.Standby)) {
			out.StandbyPartitions = append(out.StandbyPartitions, standby{Topic: topic, Partitions: e.Standby[topic]})
		}
	}
	return all
}
