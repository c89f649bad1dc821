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
	found := map[types.ProducerID]string{}
	for _, t := range resp.TransactionStates {
		if slices.Contains(states, t.TransactionState) {
			found[types.ProducerID(t.ProducerID)] = t.TransactionState
		}
	}
	return found, nil
}
