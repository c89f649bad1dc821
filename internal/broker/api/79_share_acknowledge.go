package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// ShareAcknowledge (key 79), versions 1 and 2: the acknowledgements of ShareFetch, without a
// fetch. Version 2 can renew locks (KIP-1222).
func shareAcknowledge(c *Call, in *kmsg.ShareAcknowledgeRequest) (kmsg.Response, error) {
	req := &ShareRequest{Group: text(in.GroupID), Member: text(in.MemberID), Epoch: in.ShareSessionEpoch, Renews: in.IsRenewAck}
	for _, t := range in.Topics {
		for _, p := range t.Partitions {
			part := SharePartition{PartitionID: meta.PartitionID{Topic: t.TopicID, Number: p.Partition}}
			for _, a := range p.AcknowledgementBatches {
				part.Acknowledgements = append(part.Acknowledgements, delivery.Acknowledgement{First: types.Offset(a.FirstOffset), Last: types.Offset(a.LastOffset), Types: a.AcknowledgeTypes})
			}
			req.Partitions = append(req.Partitions, part)
		}
	}
	result := c.serveShare(req)
	out := &kmsg.ShareAcknowledgeResponse{AcquisitionLockTimeoutMillis: int32(result.LockDuration)}
	out.ErrorCode, out.ErrorMessage = codeAndMessage(result.Err)
	h := hints{call: c, image: c.Server.Image()}
	for i, p := range result.Partitions {
		if i == 0 || result.Partitions[i-1].Topic != p.Topic {
			out.Topics = append(out.Topics, kmsg.ShareAcknowledgeResponseTopic{TopicID: p.Topic})
		}
		part := kmsg.ShareAcknowledgeResponseTopicPartition{Partition: p.Number}
		part.ErrorCode, part.ErrorMessage = codeAndMessage(p.AcknowledgeErr)
		part.CurrentLeader.LeaderID, part.CurrentLeader.LeaderEpoch = h.shareLeader(p.PartitionID, p.AcknowledgeErr)
		topic := &out.Topics[len(out.Topics)-1]
		topic.Partitions = append(topic.Partitions, part)
	}
	for _, n := range h.nodes {
		out.NodeEndpoints = append(out.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint{NodeID: int32(n.ID), Host: n.Host, Port: n.Port, Rack: nullable(n.Rack)})
	}
	return out, nil
}
