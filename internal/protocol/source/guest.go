package source

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// ErrGuest means that a partition is assigned to the guest of a return, and that none of Kafka's own brokers leads it.
var ErrGuest = errors.New("the guest of a return has taken it over at Kafka")

func isTemporary(id int32) bool {
	return id == int32(types.GuestBroker) || id == int32(types.SpareBroker)
}

// hideGuest removes a return's temporary brokers from a response, and returns the partitions that were assigned to them.
func hideGuest(resp *kmsg.MetadataResponse) map[types.TopicPartition]bool {
	resp.Brokers = slices.DeleteFunc(resp.Brokers, func(b kmsg.MetadataResponseBroker) bool { return isTemporary(b.NodeID) })
	if isTemporary(resp.ControllerID) {
		resp.ControllerID = int32(types.NoBroker)
		if len(resp.Brokers) > 0 { // with KRaft, every broker forwards requests to the controller
			resp.ControllerID = resp.Brokers[0].NodeID
		}
	}
	assigned := map[types.TopicPartition]bool{}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if !slices.ContainsFunc(p.Replicas, isTemporary) {
				continue
			}
			assigned[types.TopicPartition{Topic: text(t.Topic), Partition: p.Partition}] = true
			p.Replicas, p.ISR = slices.DeleteFunc(p.Replicas, isTemporary), slices.DeleteFunc(p.ISR, isTemporary)
			p.OfflineReplicas = slices.DeleteFunc(p.OfflineReplicas, isTemporary)
			if isTemporary(p.Leader) {
				p.Leader, p.ErrorCode = int32(types.NoBroker), int16(errcode.LeaderNotAvailable)
			}
		}
	}
	return assigned
}

// Move is a reassignment in progress.
type Move struct{ Adding, Removing []types.BrokerID }

// Moves returns the controller's reassignments in progress. Like Assignments, it shows a return's temporary brokers.
func (w Writer) Moves(ctx context.Context) (map[types.TopicPartition]Move, error) {
	req := &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: w.brokerTimeout()}
	resp, err := sendWrite[*kmsg.ListPartitionReassignmentsResponse](ctx, w, types.NoBroker, req)
	if err != nil {
		return nil, err
	}
	moves := map[types.TopicPartition]Move{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			tp := types.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			moves[tp] = Move{Adding: brokerIDs(p.AddingReplicas), Removing: brokerIDs(p.RemovingReplicas)}
		}
	}
	return moves, Rejection("ListPartitionReassignments", Code(resp.ErrorCode), resp.ErrorMessage)
}
