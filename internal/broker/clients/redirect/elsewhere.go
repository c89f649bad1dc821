package redirect

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/clients"
	"tidemark/internal/protocol/wire"
)

const notCoordinator = int16(wire.ErrNotCoordinator)

// elsewhere returns a response that makes a client look for another coordinator, or nil
// if closing the connection does as well. For these requests it does not: franz-go takes a new
// connection that closes without a response for a configuration error, and fails the request.
func elsewhere(msg kmsg.Request) kmsg.Response {
	switch in := msg.(type) {
	case *kmsg.InitProducerIDRequest:
		return &kmsg.InitProducerIDResponse{ErrorCode: notCoordinator, ProducerID: -1, ProducerEpoch: -1}
	case *kmsg.AddOffsetsToTxnRequest:
		return &kmsg.AddOffsetsToTxnResponse{ErrorCode: notCoordinator}
	case *kmsg.EndTxnRequest:
		return &kmsg.EndTxnResponse{ErrorCode: notCoordinator, ProducerID: -1, ProducerEpoch: -1}
	case *kmsg.JoinGroupRequest:
		return &kmsg.JoinGroupResponse{ErrorCode: notCoordinator, Generation: -1, Protocol: new("")}
	case *kmsg.SyncGroupRequest:
		return &kmsg.SyncGroupResponse{ErrorCode: notCoordinator}
	case *kmsg.HeartbeatRequest:
		return &kmsg.HeartbeatResponse{ErrorCode: notCoordinator}
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return &kmsg.ConsumerGroupHeartbeatResponse{ErrorCode: notCoordinator}
	case *kmsg.StreamsGroupHeartbeatRequest:
		return &kmsg.StreamsGroupHeartbeatResponse{ErrorCode: notCoordinator}
	case *kmsg.ShareGroupHeartbeatRequest:
		return &kmsg.ShareGroupHeartbeatResponse{ErrorCode: notCoordinator}
	case *kmsg.OffsetFetchRequest:
		out := &kmsg.OffsetFetchResponse{ErrorCode: notCoordinator}
		for _, g := range in.Groups {
			out.Groups = append(out.Groups, kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: notCoordinator})
		}
		return out
	case *kmsg.AddPartitionsToTxnRequest:
		return &kmsg.AddPartitionsToTxnResponse{Topics: each(in.Topics, func(t kmsg.AddPartitionsToTxnRequestTopic) kmsg.AddPartitionsToTxnResponseTopic {
			return kmsg.AddPartitionsToTxnResponseTopic{Topic: t.Topic, Partitions: each(t.Partitions, func(n int32) kmsg.AddPartitionsToTxnResponseTopicPartition {
				return kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: n, ErrorCode: notCoordinator}
			})}
		})}
	case *kmsg.OffsetCommitRequest:
		return &kmsg.OffsetCommitResponse{Topics: each(in.Topics, func(t kmsg.OffsetCommitRequestTopic) kmsg.OffsetCommitResponseTopic {
			return kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: each(t.Partitions, func(p kmsg.OffsetCommitRequestTopicPartition) kmsg.OffsetCommitResponseTopicPartition {
				return kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: notCoordinator}
			})}
		})}
	case *kmsg.TxnOffsetCommitRequest:
		return rejectOffsets(in, wire.ErrNotCoordinator)
	}
	return nil
}

func rejectOffsets(in *kmsg.TxnOffsetCommitRequest, code wire.ErrCode) kmsg.Response {
	partition := func(p kmsg.TxnOffsetCommitRequestTopicPartition) kmsg.TxnOffsetCommitResponseTopicPartition {
		return kmsg.TxnOffsetCommitResponseTopicPartition{Partition: p.Partition, ErrorCode: int16(code)}
	}
	topic := func(t kmsg.TxnOffsetCommitRequestTopic) kmsg.TxnOffsetCommitResponseTopic {
		return kmsg.TxnOffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: each(t.Partitions, partition)}
	}
	return &kmsg.TxnOffsetCommitResponse{Topics: each(in.Topics, topic)}
}

// produceElsewhere rejects every batch of a request, or closes the connection without a response.
// After an error, KafkaJS would request metadata on the closing connection, fail, and repeat its write here.
// Java's later batches would stay in flight for as long as a response delays the end of the connection.
func (s *Service) produceElsewhere(req *wire.Request, in *kmsg.ProduceRequest) (*wire.Response, error) {
	if in.Acks == 0 || canBeKafkaJS(req) || clients.Of(req).Client().IsJava() {
		return nil, errMoved
	}
	endsConnection := false
	reject := func(p kmsg.ProduceRequestTopicPartition) kmsg.ProduceResponseTopicPartition {
		rejection := s.rejection(req, p.Records)
		endsConnection = endsConnection || rejection.EndsConnection
		out := kmsg.NewProduceResponseTopicPartition()
		out.Partition = p.Partition
		out.ErrorCode = int16(rejection.Code)
		out.BaseOffset = -1
		out.LogStartOffset = int64(rejection.LogStart)
		return out
	}
	topics := each(in.Topics, func(t kmsg.ProduceRequestTopic) kmsg.ProduceResponseTopic {
		return kmsg.ProduceResponseTopic{Topic: t.Topic, TopicID: t.TopicID, Partitions: each(t.Partitions, reject)}
	})
	resp := wire.Encode(req, &kmsg.ProduceResponse{Topics: topics})
	if endsConnection {
		resp.EndConnection()
	}
	return resp, nil
}

func each[In, Out any](list []In, f func(In) Out) []Out {
	out := make([]Out, len(list))
	for i, item := range list {
		out[i] = f(item)
	}
	return out
}
