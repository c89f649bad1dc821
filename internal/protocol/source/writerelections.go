package source

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// Leadership is what Kafka's metadata says about a partition's replicas.
type Leadership struct {
	TopicID types.TopicID
	// Leader is types.NoBroker while there is none.
	Leader types.BrokerID
	Epoch  types.LeaderEpoch
	// Replicas begins with the preferred leader. InSync leaves out brokers that are down.
	Replicas, InSync []types.BrokerID
}

// Leaderships describes the partitions of those topics that exist, and names the broker that takes the controller's requests.
func (w Writer) Leaderships(
	ctx context.Context, topics []string,
) (all map[types.TopicPartition]Leadership, controller types.BrokerID, err error) {
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := sendWrite[*kmsg.MetadataResponse](ctx, w, types.NoBroker, req)
	if err != nil {
		return nil, types.NoBroker, err
	}
	hideGuest(resp)
	running := map[int32]bool{}
	for _, b := range resp.Brokers {
		running[b.NodeID] = true
		w.SetBroker(Broker{ID: types.BrokerID(b.NodeID), Host: b.Host, Port: b.Port})
	}
	isDown := func(id int32) bool { return !running[id] }
	all = map[types.TopicPartition]Leadership{}
	for _, t := range resp.Topics {
		if code := Code(t.ErrorCode); code != CodeNone && code != CodeUnknownTopicOrPartition {
			return nil, types.NoBroker, Rejection("Kafka's topic "+text(t.Topic), code, nil)
		}
		for _, p := range t.Partitions {
			all[types.TopicPartition{Topic: text(t.Topic), Partition: p.Partition}] = Leadership{
				TopicID: t.TopicID, Leader: max(types.BrokerID(p.Leader), types.NoBroker), Epoch: types.LeaderEpoch(p.LeaderEpoch),
				Replicas: brokerIDs(p.Replicas), InSync: brokerIDs(slices.DeleteFunc(p.ISR, isDown)),
			}
		}
	}
	return all, types.BrokerID(resp.ControllerID), nil
}

// Reassigning returns the partitions whose replicas are being moved.
func (w Writer) Reassigning(ctx context.Context, controller types.BrokerID) (map[types.TopicPartition]bool, error) {
	req := &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: w.brokerTimeout()}
	resp, err := sendWrite[*kmsg.ListPartitionReassignmentsResponse](ctx, w, controller, req)
	if err != nil {
		return nil, err
	}
	moving := map[types.TopicPartition]bool{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			moving[types.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = len(p.AddingReplicas)+len(p.RemovingReplicas) > 0
		}
	}
	return moving, Rejection("ListPartitionReassignments", Code(resp.ErrorCode), resp.ErrorMessage)
}

// LeaderChange gives a partition's replicas another order, elects the first of them, or does both.
type LeaderChange struct {
	types.TopicPartition
	// Order is nil if it stays as it is.
	Order []types.BrokerID
	Elect bool
}

// ChangeLeaders makes the changes in one round trip, and returns those that Kafka has rejected one by one. After an error, any
// of them may have been made.
func (w Writer) ChangeLeaders(
	ctx context.Context, controller types.BrokerID, changes []LeaderChange,
) (rejected map[types.TopicPartition]error, err error) {
	// Without any topic, ElectLeaders would apply to all of Kafka's partitions, so an empty request is never sent.
	var requests []kmsg.Request
	if reorder := w.reordering(changes); len(reorder.Topics) > 0 {
		requests = append(requests, reorder)
	}
	if elect := w.election(changes); len(elect.Topics) > 0 {
		requests = append(requests, elect)
	}
	responses, err := w.sendInOrder(ctx, controller, requests...)
	var rejection error
	rejected = map[types.TopicPartition]error{}
	for _, resp := range responses {
		switch resp := resp.(type) {
		case *kmsg.AlterPartitionAssignmentsResponse:
			rejection = cmp.Or(rejection, reorderingError(resp, rejected))
		case *kmsg.ElectLeadersResponse:
			rejection = cmp.Or(rejection, electionError(resp, rejected))
		}
	}
	return rejected, cmp.Or(rejection, err)
}

// reordering does not allow another replication factor, which Kafka 4.1 and later enforce.
func (w Writer) reordering(changes []LeaderChange) *kmsg.AlterPartitionAssignmentsRequest {
	req := &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: w.brokerTimeout()}
	changes = slices.DeleteFunc(slices.Clone(changes), func(c LeaderChange) bool { return len(c.Order) == 0 })
	addTopic := func(name string) {
		req.Topics = append(req.Topics, kmsg.AlterPartitionAssignmentsRequestTopic{Topic: name})
	}
	grouped(changes, partitionOfChange, addTopic, func(c LeaderChange) {
		p := kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: c.Partition}
		for _, id := range c.Order {
			p.Replicas = append(p.Replicas, int32(id))
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	})
	return req
}

func (w Writer) election(changes []LeaderChange) *kmsg.ElectLeadersRequest {
	req := &kmsg.ElectLeadersRequest{TimeoutMillis: w.brokerTimeout()} // the zero type is a preferred election
	changes = slices.DeleteFunc(slices.Clone(changes), func(c LeaderChange) bool { return !c.Elect })
	addTopic := func(name string) { req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: name}) }
	grouped(changes, partitionOfChange, addTopic, func(c LeaderChange) {
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, c.Partition)
	})
	return req
}

func partitionOfChange(c LeaderChange) types.TopicPartition { return c.TopicPartition }

func reorderingError(resp *kmsg.AlterPartitionAssignmentsResponse, rejected map[types.TopicPartition]error) error {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				tp := types.TopicPartition{Topic: t.Topic, Partition: p.Partition}
				rejected[tp] = Rejection("reorder the replicas of "+t.Topic, Code(p.ErrorCode), p.ErrorMessage)
			}
		}
	}
	return Rejection("AlterPartitionReassignments", Code(resp.ErrorCode), resp.ErrorMessage)
}

func electionError(resp *kmsg.ElectLeadersResponse, rejected map[types.TopicPartition]error) error {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if code := Code(p.ErrorCode); code != CodeNone && code != errcode.ElectionNotNeeded {
				tp := types.TopicPartition{Topic: t.Topic, Partition: p.Partition}
				rejected[tp] = cmp.Or(rejected[tp], Rejection("elect leaders of "+t.Topic, code, p.ErrorMessage))
			}
		}
	}
	return Rejection("ElectLeaders", Code(resp.ErrorCode), nil)
}
