package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/group"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// AlterShareGroupOffsets (key 91), version 0: sets the start offsets of a share group without
// members and discards its delivery state there. It creates a missing group, and needs READ on
// the group and on each topic.
func alterShareGroupOffsets(c *Call, req *kmsg.AlterShareGroupOffsetsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	if err := c.admitShare(acl.Read, req.GroupID); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		return resp, nil
	}
	var offsets []group.CommitOffset
	for _, t := range req.Topics {
		id, partitions, topicErr := c.readableTopic(t.Topic)
		out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: t.Topic, TopicID: id}
		for _, p := range t.Partitions {
			err := topicErr
			if err == nil && (p.Partition < 0 || p.Partition >= partitions) {
				err = wire.ErrUnknownTopicOrPartition
			}
			if err == nil {
				offsets = append(offsets, group.CommitOffset{Topic: t.Topic, TopicID: id, Partition: p.Partition, Offset: types.Offset(p.StartOffset), LeaderEpoch: c.ownEpoch(id, p.Partition)})
			}
			out.Partitions = append(out.Partitions, kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: int16(CodeOf(err))})
		}
		resp.Topics = append(resp.Topics, out)
	}
	if r := c.ShareGroups.AlterStartOffsets(c.Ctx, req.GroupID, offsets); r.Code != wire.None {
		resp.ErrorCode, resp.ErrorMessage, resp.Topics = wireCode(r.Code), nullable(r.Message), nil
	}
	return resp, nil
}

// ownEpoch returns the leader epoch of a partition that is not mirrored.
func (c *Call) ownEpoch(id types.TopicID, partition int32) types.LeaderEpoch {
	if record, _ := c.Image.Partition(id, partition); record != nil && record.IsOwn() {
		return record.LeaderEpoch
	}
	return types.NoLeaderEpoch
}

// readableTopic returns the id and size of a topic that the client may read.
func (c *Call) readableTopic(name string) (id types.TopicID, partitions int32, err error) {
	if !c.mayTopic(acl.Read, name) {
		return id, 0, wire.ErrTopicAuthorizationFailed
	}
	t, ok := c.Image.TopicByName(name)
	if !ok {
		return id, 0, wire.ErrUnknownTopicOrPartition
	}
	return t.Record.ID, t.Record.Partitions, nil
}
