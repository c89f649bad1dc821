package server

import (
	"context"
	"fmt"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

// newTransactions makes the transaction coordinator, which leads nothing yet.
func (b *Broker) newTransactions() *transactions.Coordinator {
	o := transactions.Options{
		Node: b.coordinating(), Config: transactions.ConfigOf(b.cfg), ProducerIDs: b.ids, Peers: txnPeers{b}, Sources: producerSources{b}.get,
		Reexamine: producerSources{b}.reexamine, Current: b.cfg.Current,
		WriteMarker: func(ctx context.Context, m transactions.Marker, tp types.TopicPartition) wire.ErrCode {
			return b.markers().Write(ctx, m, tp)
		},
	}
	if v := b.opts.virtual; v != nil {
		o.Rules = v.Rules.Txns
	}
	return transactions.New(o)
}

// txnPeers reaches the coordinators and leaders of other nodes over the listener between brokers.
type txnPeers struct{ *Broker }

// WriteTxnMarkers implements transactions.Peers.
func (n txnPeers) WriteTxnMarkers(ctx context.Context, id types.BrokerID, markers []transactions.Marker) ([][]wire.ErrCode, error) {
	ctx, cancel := clock.WithTimeout(ctx, 2*transactions.MarkerPatience)
	defer cancel()
	list := make([]source.TxnMarker, 0, len(markers))
	for _, m := range markers {
		to := source.TxnMarker{ProducerID: m.ProducerID, Epoch: m.Epoch, Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch, Partitions: m.Partitions}
		if m.Bumped {
			to.Version = 2
		}
		list = append(list, to)
	}
	return askPeer(ctx, n.Broker, id, func(ctx context.Context, c *source.Client) ([][]wire.ErrCode, error) {
		return c.WriteTxnMarkers(ctx, id, list)
	})
}

// AddPartitionsToTxn implements transactions.Peers.
func (n txnPeers) AddPartitionsToTxn(ctx context.Context, id types.BrokerID, add transaction.Add) (errcode.Code, error) {
	return askPeer(ctx, n.Broker, id, func(ctx context.Context, c *source.Client) (errcode.Code, error) {
		return c.AddPartitionsToTxn(ctx, id, source.TxnMember{
			ID: add.ID, ProducerID: add.ProducerID, Epoch: add.Epoch, VerifyOnly: add.VerifyOnly, Partitions: add.Partitions,
		})
	})
}

// writeAbortMarker appends to a partition that this node leads, and waits for the in-sync replicas.
func (b *Broker) writeAbortMarker(ctx context.Context, producer types.ProducerID, tp types.TopicPartition) error {
	if code := b.markers().Write(ctx, transactions.Marker{ProducerID: producer}, tp); code != wire.None {
		return fmt.Errorf("%s: %w", tp, code)
	}
	return nil
}
