package source

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// Kafka's names of two states of a transaction.
const (
	TxnOngoing       = "Ongoing"
	TxnPrepareCommit = "PrepareCommit"
)

// OngoingProducers lists the producers that have an undecided transaction at one coordinator.
func (c *Client) OngoingProducers(ctx context.Context, broker types.BrokerID) ([]types.ProducerID, error) {
	states, err := c.Transactions(ctx, broker, TxnOngoing)
	return slices.Sorted(maps.Keys(states)), err
}

// Transactions returns the state of each transaction at one coordinator that is in one of the states.
// Kafka answers from 3.0 on, and omits transactional ids that the user may not describe.
func (c *Client) Transactions(ctx context.Context, broker types.BrokerID, states ...string) (map[types.ProducerID]string, error) {
	listed, err := c.listTransactions(ctx, broker, states...)
	if err != nil {
		return nil, err
	}
	found := map[types.ProducerID]string{}
	for _, t := range listed {
		found[types.ProducerID(t.ProducerID)] = t.TransactionState
	}
	return found, nil
}

func (c *Client) listTransactions(ctx context.Context, broker types.BrokerID, states ...string) ([]kmsg.ListTransactionsResponseTransactionState, error) {
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters = states
	kr, address, err := c.askAt(ctx, broker, req)
	if err != nil {
		return nil, err
	}
	resp := kr.(*kmsg.ListTransactionsResponse)
	if resp.ErrorCode != 0 {
		return nil, answerError(address, "ListTransactions", Code(resp.ErrorCode), "")
	}
	return slices.DeleteFunc(resp.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool {
		return !slices.Contains(states, t.TransactionState)
	}), nil
}

// OngoingPartitions returns the partitions that each undecided transaction at one coordinator has added.
func (c *Client) OngoingPartitions(ctx context.Context, broker types.BrokerID) (map[types.ProducerID][]types.TopicPartition, error) {
	listed, err := c.listTransactions(ctx, broker, TxnOngoing)
	if err != nil || len(listed) == 0 {
		return nil, err
	}
	req := kmsg.NewPtrDescribeTransactionsRequest()
	for _, t := range listed {
		req.TransactionalIDs = append(req.TransactionalIDs, t.TransactionalID)
	}
	kr, address, err := c.askAt(ctx, broker, req)
	if err != nil {
		return nil, err
	}
	added := map[types.ProducerID][]types.TopicPartition{}
	for _, t := range kr.(*kmsg.DescribeTransactionsResponse).TransactionStates {
		if t.ErrorCode != 0 {
			return nil, answerError(address, "DescribeTransactions", Code(t.ErrorCode), "")
		}
		id := types.ProducerID(t.ProducerID)
		for _, topic := range t.Topics {
			for _, partition := range topic.Partitions {
				added[id] = append(added[id], types.TopicPartition{Topic: topic.Topic, Partition: partition})
			}
		}
	}
	return added, nil
}
