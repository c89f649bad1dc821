package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// WriteTxnMarkers (key 27): a transaction coordinator, or an operator who ends a
// transaction that nobody ends (kafka-transactions.sh abort), has markers written
// into partitions that this broker leads. Each is answered once it is replicated.
//
// Versions 1 and 2, both flexible. 2 adds the version of the transaction: from 2 on
// the marker's epoch is above that of its batches, and ends none of its own (KIP-890).
func (c *Call) writeTxnMarkers(in *kmsg.WriteTxnMarkersRequest) (kmsg.Response, error) {
	out := kmsg.NewPtrWriteTxnMarkersResponse()
	var jobs []markerJob
	for _, m := range in.Markers {
		marker := TxnMarker{ProducerID: types.ProducerID(m.ProducerID), Epoch: m.ProducerEpoch, Commit: m.Committed,
			CoordinatorEpoch: m.CoordinatorEpoch, Bumped: m.TransactionVersion >= 2}
		for _, t := range m.Topics {
			for _, n := range t.Partitions {
				jobs = append(jobs, markerJob{marker, types.TopicPartition{Topic: t.Topic, Partition: n}})
			}
		}
	}
	codes := c.Markers.writeAll(c.Ctx, jobs)
	next := 0
	for _, m := range in.Markers {
		to := kmsg.NewWriteTxnMarkersResponseMarker()
		to.ProducerID = m.ProducerID
		for _, t := range m.Topics {
			topic := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
			topic.Topic = t.Topic
			for _, n := range t.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: n, ErrorCode: int16(codes[next])})
				next++
			}
			to.Topics = append(to.Topics, topic)
		}
		out.Markers = append(out.Markers, to)
	}
	return out, nil
}
