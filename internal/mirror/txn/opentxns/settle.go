package opentxns

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
)

// Settle has this cluster's coordinators abort the open transactions on the request's fenced partitions, and returns what
// they have found. An error comes with the findings of the other brokers.
func Settle(ctx context.Context, image *meta.Image, peers *peer.Router, request peer.Request) (peer.Settled, error) {
	state, exists := image.TopicByName(transactions.StateTopic)
	if !exists {
		return peer.Settled{}, nil
	}
	outcomes, err := peers.Everywhere(ctx, peer.OpSettle, request, peer.QueryTimeout)
	all, reported := peer.Settled{Spared: map[types.ProducerID]string{}}, map[int32]bool{}
	for _, o := range outcomes {
		if o.Settled != nil {
			reported[o.Partition] = true
			all.Aborted, all.Left = append(all.Aborted, o.Settled.Aborted...), append(all.Left, o.Settled.Left...)
			maps.Copy(all.Spared, o.Settled.Spared)
		}
	}
	for n := range state.Record.Partitions {
		if !reported[n] {
			all.Silent = append(all.Silent, types.TopicPartition{Topic: transactions.StateTopic, Partition: n})
		}
	}
	return all, err
}

// Pending says what an operation must still wait for, or is nil. stranded counts the spared transactions that may stay open.
func Pending(s *peer.Settled, stranded int) error {
	switch {
	case len(s.Spared) > stranded:
		return errors.New(SparedReason(s.Spared))
	case len(s.Left) > 0:
		return fmt.Errorf("transactions are still ending: %s", phrase.Names(s.Left))
	case len(s.Silent) > 0:
		return fmt.Errorf("no coordinator reported on the transactions of %s", s.Silent[0])
	}
	return nil
}
