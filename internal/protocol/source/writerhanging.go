package source

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// PartitionTransaction is a transaction that is open in a partition's log.
type PartitionTransaction struct {
	types.TopicPartition
	Producer    types.ProducerID
	Epoch       int16
	FirstOffset types.Offset
	// CoordinatorEpoch is that of the producer's last marker, or -1. LastAt is its last timestamp.
	CoordinatorEpoch int32
	LastAt           types.Millis
}

// PartitionTransactions lists the open transactions of partitions that a broker leads. It needs Read on their topics.
func (w Writer) PartitionTransactions(ctx context.Context, leader types.BrokerID, partitions []types.TopicPartition) (open []PartitionTransaction, err error) {
	req := &kmsg.DescribeProducersRequest{}
	grouped(partitions, func(tp types.TopicPartition) types.TopicPartition { return tp },
		func(name string) { req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: name}) },
		func(tp types.TopicPartition) {
			t := &req.Topics[len(req.Topics)-1]
			t.Partitions = append(t.Partitions, tp.Partition)
		})
	resp, err := sendWrite[*kmsg.DescribeProducersResponse](ctx, w, leader, req)
	if err != nil {
		return nil, err
	}
	seen := 0
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			tp := types.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			if err := Rejection("DescribeProducers of "+tp.String(), Code(p.ErrorCode), nil); err != nil {
				return nil, err
			}
			seen++
			for _, a := range p.ActiveProducers {
				if a.CurrentTxnStartOffset >= 0 {
					open = append(open, PartitionTransaction{tp, types.ProducerID(a.ProducerID), int16(a.ProducerEpoch), types.Offset(a.CurrentTxnStartOffset),
						a.CoordinatorEpoch, types.Millis(a.LastTimestamp)})
				}
			}
		}
	}
	if seen != len(partitions) {
		return nil, incomplete("DescribeProducers")
	}
	return open, nil
}

// Transactors lists the transactional ids that one coordinator has for producers, with their states.
// Kafka leaves out those that the user may not describe.
func (w Writer) Transactors(ctx context.Context, coordinator types.BrokerID, producers []types.ProducerID) (list []Transactor, err error) {
	req := kmsg.NewPtrListTransactionsRequest()
	for _, id := range producers {
		req.ProducerIDFilters = append(req.ProducerIDFilters, int64(id))
	}
	resp, err := sendWrite[*kmsg.ListTransactionsResponse](ctx, w, coordinator, req)
	if err != nil {
		return nil, err
	}
	for _, s := range resp.TransactionStates {
		list = append(list, Transactor{Name: s.TransactionalID, Coordinator: coordinator, ID: types.ProducerID(s.ProducerID), State: s.TransactionState})
	}
	return list, Rejection("ListTransactions", Code(resp.ErrorCode), nil)
}

// HasAuthorizer reports whether a broker enforces ACLs.
func (w Writer) HasAuthorizer(ctx context.Context, broker types.BrokerID) (bool, error) {
	resp, err := sendWrite[*kmsg.DescribeACLsResponse](ctx, w, broker,
		&kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeCluster, ResourcePatternType: aclAny, Operation: aclAny, PermissionType: aclAny})
	if err != nil {
		return false, err
	}
	return Code(resp.ErrorCode) != errcode.SecurityDisabled, nil
}

// IsSecured reports whether a client needs properties to connect.
func (c *Config) IsSecured() bool { return c.TLS != nil || c.SASL != nil }
