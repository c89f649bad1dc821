package source

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// OngoingProducers lists the producers that have an undecided transaction at one coordinator.
// Kafka answers from 3.0 on, and omits transactional ids that the user may not describe.
func (c *Client) OngoingProducers(ctx context.Context, broker types.BrokerID) ([]types.ProducerID, error) {
	const ongoing = "Ongoing"
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters = []string{ongoing}
	kr, address, err := c.askAt(ctx, broker, req)
	if err != nil {
		return nil, err
	}
	resp := kr.(*kmsg.ListTransactionsResponse)
	if resp.ErrorCode != 0 {
		return nil, answerError(address, "ListTransactions", Code(resp.ErrorCode), "")
	}
	var ids []types.ProducerID
	for _, t := range resp.TransactionStates {
		if t.TransactionState == ongoing {
			ids = append(ids, types.ProducerID(t.ProducerID))
		}
	}
	return ids, nil
}
