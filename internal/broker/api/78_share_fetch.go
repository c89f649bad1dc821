package api

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// acquireRecordLimit is the acquire mode in which MaxRecords is strict.
const acquireRecordLimit = 1

// ShareFetch (key 78): acknowledges records, then acquires more. It needs READ on the group and on each topic.
//
// Behaviour
//   - The response waits until the acknowledgements are durable.
//   - It waits for records up to max wait, and ends with the first: min bytes is ignored.
//   - Whole batches go from file to socket, and the response lists the offsets that were acquired.
//
// Versions
//   - 2: a strict record limit (KIP-1206); requests that only renew locks (KIP-1222).
func shareFetch(c *Call, m kmsg.Request) (*wire.Response, error) {
	in := m.(*kmsg.ShareFetchRequest)
	req := shareFetchRequest(in)
	req.MaxBytes = min(req.MaxBytes, c.Settings().FetchMaxBytes)
	if in.IsRenewAck && (in.MaxBytes != 0 || in.MinBytes != 0 || in.MaxRecords != 0 || in.MaxWaitMillis != 0) {
		return c.shareFetchResponse(ShareResult{Err: wire.Errorf(wire.ErrInvalidRequest, "A request that renews locks must set its fetch limits to 0.")}), nil
	}
	return c.shareFetchResponse(c.serveShare(req)), nil
}

func shareFetchRequest(in *kmsg.ShareFetchRequest) *ShareRequest {
	req := &ShareRequest{
		Group: text(in.GroupID), Member: text(in.MemberID), Epoch: in.ShareSessionEpoch, IsFetch: true, Renews: in.IsRenewAck,
		MaxRecords: max(int(in.MaxRecords), 0), MaxBytes: int(in.MaxBytes), StrictLimit: in.ShareAcquireMode == acquireRecordLimit,
		MaxWait: time.Duration(in.MaxWaitMillis) * time.Millisecond, BatchSize: int(in.BatchSize),
	}
	for _, t := range in.Topics {
		for _, p := range t.Partitions {
			part := SharePartition{PartitionID: meta.PartitionID{Topic: t.TopicID, Number: p.Partition}}
			for _, a := range p.AcknowledgementBatches {
				part.Acknowledgements = append(part.Acknowledgements, delivery.Acknowledgement{First: types.Offset(a.FirstOffset), Last: types.Offset(a.LastOffset), Types: a.AcknowledgeTypes})
			}
			req.Partitions = append(req.Partitions, part)
		}
	}
	for _, t := range in.ForgottenTopicsData {
		for _, n := range t.Partitions {
			req.Forgotten = append(req.Forgotten, meta.PartitionID{Topic: t.TopicID, Number: n})
		}
	}
	return req
}

func (c *Call) shareFetchResponse(result ShareResult) *wire.Response {
	out := &kmsg.ShareFetchResponse{AcquisitionLockTimeoutMillis: int32(result.LockDuration)}
	out.ErrorCode, out.ErrorMessage = codeAndMessage(result.Err)
	h := hints{call: c, image: c.Server.Image()}
	records := make([][]wire.Piece, len(result.Partitions))
	for i, p := range result.Partitions {
		if i == 0 || result.Partitions[i-1].Topic != p.Topic {
			out.Topics = append(out.Topics, kmsg.ShareFetchResponseTopic{TopicID: p.Topic})
		}
		part := kmsg.ShareFetchResponseTopicPartition{Partition: p.Number}
		part.ErrorCode, part.ErrorMessage = codeAndMessage(p.FetchErr)
		part.AcknowledgeErrorCode, part.AcknowledgeErrorMessage = codeAndMessage(p.AcknowledgeErr)
		part.CurrentLeader.LeaderID, part.CurrentLeader.LeaderEpoch = h.shareLeader(p.PartitionID, cmp.Or(p.FetchErr, p.AcknowledgeErr))
		for _, r := range p.Acquired {
			part.AcquiredRecords = append(part.AcquiredRecords,
				kmsg.ShareFetchResponseTopicPartitionAcquiredRecord{FirstOffset: int64(r.First), LastOffset: int64(r.Last), DeliveryCount: r.DeliveryCount})
		}
		topic := &out.Topics[len(out.Topics)-1]
		topic.Partitions, records[i] = append(topic.Partitions, part), p.Records
		c.countShared(h.image, p)
	}
	for _, n := range h.nodes {
		out.NodeEndpoints = append(out.NodeEndpoints, kmsg.ShareFetchResponseNodeEndpoint{NodeID: int32(n.ID), Host: n.Host, Port: n.Port, Rack: nullable(n.Rack)})
	}
	return wire.EncodeShareFetch(c.Req, out, records, func() {
		for _, p := range result.Partitions {
			if p.Release != nil {
				p.Release()
			}
		}
	})
}

// countShared adds a partition's records to the metrics and the client's quota.
func (c *Call) countShared(image *meta.Image, p *SharePartitionResult) {
	var bytes int64
	for _, piece := range p.Records {
		bytes += piece.Size()
	}
	if c.fetchLimit != nil {
		c.charge(*c.fetchLimit, bytes)
	}
	if t, ok := image.Topic(p.Topic); ok && bytes > 0 && c.Metrics != nil {
		c.Metrics.Fetched(t.Record.Name, int(bytes))
	}
}
