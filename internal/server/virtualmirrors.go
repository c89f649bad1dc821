package server

import (
	"context"
	"time"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/history"
)

// VirtualMirrors are what the mirrors of a virtual node have in place of connections.
type VirtualMirrors struct {
	// Connect makes the client of a mirror's source.
	Connect func(cfg *source.Config, clusterID string) host.Source
	// Ask has another broker of the cluster do its part of a verb.
	Ask func(ctx context.Context, id types.BrokerID, verb string, body []byte, patience time.Duration) ([]byte, error)
	// Addresses are the cluster's, for a mirror of it elsewhere.
	Addresses []string
	// Jitter draws from [0, n).
	Jitter func(n int64) int64
	// TransactionsDir, if set, has mirrors read their source's transaction state and keep it there.
	TransactionsDir string
	// History has the node record what its mirrors read of their sources. It records no replicas.
	History bool
}

// virtualMirrors makes the mirrors of a virtual node; nil for one that has none.
func (b *Broker) virtualMirrors(groups *coordinator.Coordinator, txns *transactions.Coordinator) *mirror.Mirrors {
	v := b.opts.virtual
	if v.Mirrors == nil {
		return nil
	}
	var of host.Groups = groups
	if b.rules.Mirrors.GroupsStay {
		of = unlowered{groups}
	}
	var past *history.Store
	if v.Mirrors.History {
		past = newHistory(b, func(string) (free, total int64) { return 0, 0 })
	}
	if past != nil {
		b.chores.every(past.Interval(), func() { past.Record() })
	}
	return mirror.New(host.Options{
		Node: mirrorNode{b}, Groups: of, Transactions: txns, Config: b.cfg, Logger: b.logger, Metrics: b.metrics, Version: b.opts.Version, FS: b.fs, Vault: b.vault, TransactionsDir: v.Mirrors.TransactionsDir,
		Context: v.context(context.Background()), Connect: v.Mirrors.Connect, Jitter: v.Mirrors.Jitter, IDs: b.fresh, Rules: b.rules.Mirrors.Mirror,
		LogsOpened: b.partitions.BacklogOpened(), Lapsed: b.session.Lapsed, Past: past,
		SetsNoGroupBack: past == nil,
	})
}

// unlowered are groups whose offsets no cut takes back.
type unlowered struct{ host.Groups }

// ClampAt implements host.Groups.
func (unlowered) ClampAt(context.Context, []coordinator.Cut, []coordinator.Office) ([]coordinator.Lowered, error) {
	return nil, nil
}

// ClampAll implements host.Groups.
func (unlowered) ClampAll(context.Context, []coordinator.Cut) ([]coordinator.Lowered, error) {
	return nil, nil
}

// Mirrors are the node's mirrors; nil until it has started. Their methods block.
func (v *Virtual) Mirrors() *mirror.Mirrors {
	if s := v.b.services.Load(); s != nil && !v.b.partitions.HasBacklog() {
		return s.mirrors
	}
	return nil
}

// freshTopicID is a new topic's; a virtual node draws it from a source of its own, for the
// order of topics is that of their ids.
func (b *Broker) freshTopicID() types.TopicID {
	v := b.opts.virtual
	if v == nil {
		return b.fresh.FreshTopic()
	}
	var id types.TopicID
	v.Random(id[:])
	id[0] |= 1 // none of Kafka's own
	return id
}
