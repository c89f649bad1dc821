package source

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// ReassignmentsAtOnce bounds the elements of one request. Kafka's controller elects at most 1,000 leaders at a time.
const ReassignmentsAtOnce = 1000

// Reassignment gives a partition other replicas. Without any, it cancels the reassignment that is running.
type Reassignment struct {
	types.TopicPartition
	Replicas []types.BrokerID
}

// Reassign returns the reassignments that Kafka has rejected one by one. After an error, any of them may have been made.
func (w Writer) Reassign(ctx context.Context, all []Reassignment) (rejected map[types.TopicPartition]error, err error) {
	rejected = map[types.TopicPartition]error{}
	for some := range slices.Chunk(all, recordsPerMutation) {
		req := &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: w.brokerTimeout(), AllowReplicationFactorChange: true}
		addTopic := func(name string) {
			req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: name})
		}
		grouped(some, func(r Reassignment) types.TopicPartition { return r.TopicPartition }, addTopic, func(r Reassignment) {
			p := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: r.Partition}
			for _, id := range r.Replicas {
				p.Replicas = append(p.Replicas, int32(id))
			}
			t := &req.Topics[len(req.Topics)-1]
			t.Partitions = append(t.Partitions, p)
		})
		resp, err := sendWrite[*kmsg.AlterPartitionAssignmentsResponse](ctx, w, types.NoBroker, req)
		if err != nil {
			return rejected, err
		}
		if err := reorderingError(resp, rejected); err != nil {
			return rejected, err
		}
	}
	return rejected, nil
}

// Elect holds preferred elections, or unclean ones, and returns those that Kafka has rejected one by one.
func (w Writer) Elect(
	ctx context.Context, partitions []types.TopicPartition, isUnclean bool,
) (rejected map[types.TopicPartition]error, err error) {
	rejected = map[types.TopicPartition]error{}
	for some := range slices.Chunk(partitions, ReassignmentsAtOnce) {
		changes := make([]LeaderChange, len(some))
		for i, tp := range some {
			changes[i] = LeaderChange{TopicPartition: tp, Elect: true}
		}
		req := w.election(changes)
		if isUnclean {
			req.ElectionType = 1
		}
		resp, err := sendWrite[*kmsg.ElectLeadersResponse](ctx, w, types.NoBroker, req)
		if err == nil {
			err = electionError(resp, rejected)
		}
		if err != nil {
			return rejected, err
		}
	}
	return rejected, nil
}

// UnregisterBroker makes a KRaft cluster forget a broker. It succeeds if the broker is not registered.
func (w Writer) UnregisterBroker(ctx context.Context, id types.BrokerID) error {
	resp, err := sendWrite[*kmsg.UnregisterBrokerResponse](ctx, w, types.NoBroker, &kmsg.UnregisterBrokerRequest{BrokerID: int32(id)})
	if err != nil || Code(resp.ErrorCode) == errcode.BrokerIDNotRegistered {
		return err
	}
	return Rejection("UnregisterBroker", Code(resp.ErrorCode), resp.ErrorMessage)
}

// Assignments is a Kafka cluster's metadata as it is, with the temporary brokers of a return.
type Assignments struct {
	// Brokers are running and sorted.
	Brokers []Broker
	// Partitions has a leader only if that has an address on the client's listener.
	Partitions map[types.TopicPartition]Leadership
}

// Assignments describes the partitions of those topics that exist, or of all for nil.
func (w Writer) Assignments(ctx context.Context, topics []string) (Assignments, error) {
	req := &kmsg.MetadataRequest{}
	if topics != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(topics))
	}
	for i := range topics {
		req.Topics[i].Topic = &topics[i]
	}
	resp, err := sendWrite[*kmsg.MetadataResponse](ctx, w, types.NoBroker, req)
	if err != nil {
		return Assignments{}, err
	}
	all := Assignments{Partitions: map[types.TopicPartition]Leadership{}}
	for _, b := range resp.Brokers {
		all.Brokers = append(all.Brokers, Broker{ID: types.BrokerID(b.NodeID), Host: b.Host, Port: b.Port, Rack: text(b.Rack)})
	}
	slices.SortFunc(all.Brokers, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	for _, t := range resp.Topics {
		if code := Code(t.ErrorCode); code != CodeNone && code != CodeUnknownTopicOrPartition {
			return Assignments{}, Rejection("Kafka's topic "+text(t.Topic), code, nil)
		}
		for _, p := range t.Partitions {
			all.Partitions[types.TopicPartition{Topic: text(t.Topic), Partition: p.Partition}] = Leadership{
				TopicID: t.TopicID, Leader: max(types.BrokerID(p.Leader), types.NoBroker), Epoch: types.LeaderEpoch(p.LeaderEpoch),
				Replicas: brokerIDs(p.Replicas), InSync: brokerIDs(p.ISR),
			}
		}
	}
	return all, nil
}
