package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/acl"
	"tidemark/internal/protocol/wire"
)

// DeleteShareGroupOffsets (key 92), version 0: removes the start offsets of topics from a share
// group without members. It needs DELETE on the group and READ on each topic.
func deleteShareGroupOffsets(c *Call, req *kmsg.DeleteShareGroupOffsetsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	if err := c.admitShare(acl.Delete, req.GroupID); err != nil {
		resp.ErrorCode, resp.ErrorMessage = codeAndMessage(err)
		return resp, nil
	}
	var topics []string
	for _, t := range req.Topics {
		id, _, err := c.readableTopic(t.Topic)
		if err == nil {
			topics = append(topics, t.Topic)
		}
		resp.Topics = append(resp.Topics, kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: t.Topic, TopicID: id, ErrorCode: int16(CodeOf(err))})
	}
	r := c.ShareGroups.DeleteStartOffsets(c.Ctx, req.GroupID, topics)
	if r.Code != wire.None {
		resp.ErrorCode, resp.ErrorMessage, resp.Topics = wireCode(r.Code), nullable(r.Message), nil
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.ErrorCode == 0 && !r.Deleted[t.Topic] {
			t.ErrorCode, t.ErrorMessage = int16(wire.ErrUnknownTopicOrPartition), nullable("The group has no start offsets for this topic.")
		}
	}
	return resp, nil
}
