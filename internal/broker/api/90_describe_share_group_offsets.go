package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// DescribeShareGroupOffsets (key 90): the start offsets of share groups. It needs DESCRIBE on
// each group and topic; a request for all topics leaves out those that the client may not describe.
// A missing group, topic or start offset is reported as offset -1, without an error.
//
// Versions
//   - 1: the lag (KIP-1226), which is -1 if the partition's leader does not answer.
func describeShareGroupOffsets(c *Call, req *kmsg.DescribeShareGroupOffsetsRequest) (kmsg.Response, error) {
	resp := req.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	for _, g := range req.Groups {
		topics, err := c.describeStartOffsets(g)
		out := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID, Topics: topics}
		out.ErrorCode, out.ErrorMessage = codeAndMessage(err)
		resp.Groups = append(resp.Groups, out)
	}
	return resp, nil
}

func (c *Call) describeStartOffsets(in kmsg.DescribeShareGroupOffsetsRequestGroup) (topics []kmsg.DescribeShareGroupOffsetsResponseGroupTopic, err error) {
	if err := c.admitShare(acl.Describe, in.GroupID); err != nil {
		return nil, err
	}
	offsets, code := c.ShareGroups.StartOffsets(c.Ctx, in.GroupID)
	if code != errcode.None {
		return nil, code
	}
	offsets = slices.DeleteFunc(offsets, func(o group.StartOffset) bool { return !c.quietly().mayTopic(acl.Describe, o.Topic) })
	if in.Topics != nil {
		offsets = selectStartOffsets(offsets, in.Topics)
	}
	ends := c.endsForLag(offsets)
	for i, o := range offsets {
		if i == 0 || offsets[i-1].Topic != o.Topic {
			topics = append(topics, kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: o.Topic})
		}
		topic := &topics[len(topics)-1]
		part := kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition{Partition: o.Partition, StartOffset: int64(o.Offset), Lag: -1}
		if end, ok := ends[o.TopicPartition]; ok {
			part.Lag = max(int64(end-o.Offset)-o.Finished, 0)
		}
		if t, exists := c.Image.TopicByName(o.Topic); !c.mayTopic(acl.Describe, o.Topic) {
			part.ErrorCode = int16(wire.ErrTopicAuthorizationFailed)
		} else if exists {
			topic.TopicID = t.Record.ID
			if rec, _ := c.Image.Partition(t.Record.ID, o.Partition); rec != nil {
				part.LeaderEpoch = int32(rec.LeaderEpoch)
			}
		}
		topic.Partitions = append(topic.Partitions, part)
	}
	return topics, nil
}

// selectStartOffsets returns an entry for each partition that a request names.
func selectStartOffsets(all []group.StartOffset, topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic) (selected []group.StartOffset) {
	known := make(map[types.TopicPartition]group.StartOffset, len(all))
	for _, o := range all {
		known[o.TopicPartition] = o
	}
	for _, t := range topics {
		for _, n := range t.Partitions {
			tp := types.TopicPartition{Topic: t.Topic, Partition: n}
			o, ok := known[tp]
			if !ok {
				o = group.StartOffset{TopicPartition: tp, Offset: types.NoOffset}
			}
			selected = append(selected, o)
		}
	}
	return selected
}

func (c *Call) endsForLag(offsets []group.StartOffset) map[types.TopicPartition]types.Offset {
	if c.Req.Version < 1 {
		return nil
	}
	var started []types.TopicPartition
	for _, o := range offsets {
		if o.Offset >= 0 {
			started = append(started, o.TopicPartition)
		}
	}
	return c.Shares.HighWatermarks(c.Ctx, started)
}
