package server

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"tidemark/internal/broker/clients/handover"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/archive"
	"tidemark/internal/storage/journal"
	"tidemark/internal/telemetry"
)

// mirrorNode is this node as its mirrors see it.
type mirrorNode struct{ *Broker }

var _ host.Node = mirrorNode{}

// Me implements host.Node.
func (n mirrorNode) Me() control.Me { return n.session.Me() }

// Limits implements host.Node.
func (n mirrorNode) Limits() control.Limits { return n.session.Limits() }

// Partition implements host.Node.
func (n mirrorNode) Partition(id types.TopicID, number int32) (host.Partition, bool) {
	p, ok := n.Broker.Partition(id, number)
	return p.Mirrored(), ok
}

// AskPeer implements host.Node.
func (n mirrorNode) AskPeer(ctx context.Context, id types.BrokerID, verb string, body []byte, patience time.Duration) ([]byte, error) {
	if v := n.opts.virtual; v != nil {
		return awaitPeer(ctx, n.Broker, id, func(ctx context.Context) ([]byte, error) {
			return v.Mirrors.Ask(ctx, id, verb, body, patience)
		})
	}
	return askPeer(ctx, n.Broker, id, func(ctx context.Context, c *source.Client) ([]byte, error) {
		return c.PeerVerb(ctx, id, verb, body, patience)
	})
}

// EndWithin implements host.Node.
func (n mirrorNode) EndWithin(
	ctx context.Context, tps []types.TopicPartition, twoPhase func(string, bool) bool,
) []transactions.Within {
	if s := n.services.Load(); s != nil && s.txns != nil {
		return s.txns.EndWithin(ctx, tps, twoPhase)
	}
	return nil
}

// Addresses implements host.Node: where clients of the listener between brokers find this cluster.
func (n mirrorNode) Addresses() []string {
	if v := n.opts.virtual; v != nil {
		return v.Mirrors.Addresses
	}
	var list []string
	for e := range n.Image().Brokers() {
		if at, ok := (peers{n.Broker}).Peer(e.ID); ok {
			list = append(list, at.Address())
		}
	}
	return list
}

// Fork implements host.Node.
func (n mirrorNode) Fork(ctx context.Context, r host.ForkRequest) (host.ForkSize, error) {
	return n.partitions.Fork(ctx, r)
}

// ForksMade implements host.Node.
func (n mirrorNode) ForksMade() error { return n.dirs.SyncForks() }

// Prove implements host.Node.
func (n mirrorNode) Prove(ctx context.Context, id meta.PartitionID, key, value []byte, patience time.Duration) error {
	return n.partitions.Prove(ctx, id, key, value, patience)
}

// verbs takes other brokers' requests for their part of a verb.
type verbs struct{ b *Broker }

// Verb implements api.Verbs.
func (v verbs) Verb(ctx context.Context, verb string, body []byte) ([]byte, error) {
	s := v.b.services.Load()
	if s == nil || v.b.partitions.HasBacklog() {
		return nil, wire.Errorf(wire.ErrBrokerNotAvailable, "the broker is starting")
	}
	return s.mirrors.Verb(ctx, verb, body)
}

// startMirrors starts the mirrors that the metadata knows.
func (b *Broker) startMirrors(groups *coordinator.Coordinator, txns *transactions.Coordinator, handovers *handover.Service, objects *archive.Service) (*mirror.Mirrors, error) {
	events, history, err := journal.Open(journal.Options{FS: b.dirs.First().ForNotes(), Dir: filepath.Join(b.dirs.First().Path, eventsFolder), Logger: b.logger})
	if err != nil {
		return nil, err
	}
	b.events = events
	nodeHealth := newHealth(b)
	m := mirror.New(host.Options{
		Node: mirrorNode{b}, Groups: groups, Transactions: txns, Config: b.cfg, Logger: b.logger, Metrics: b.metrics, Version: b.opts.Version,
		FS: b.dirs.First().ForNotes(), ReportDir: filepath.Join(b.dirs.First().Path, reportsFolder), TransactionsDir: filepath.Join(b.dirs.First().Path, "transactions"),
		NodeHealth:    nodeHealth,
		RenumberedDir: filepath.Join(b.dirs.First().Path, renumberedDir),
		Events:        events, EventHistory: history, Vault: b.vault, VaultWriter: b.vault, GroupTable: groups,
		Clients: handovers, IDs: b.fresh, DialSource: b.opts.DialSource,
		OwnLogin:         func() *source.Config { return b.peerClient.Config() },
		WriteAbortMarker: b.writeAbortMarker, Storage: mirrorStorage{b}, CredentialProblems: b.credentials.Problems, Secured: b.cfg.Protocol(b.interBroker) != "PLAINTEXT",
		Past: b.history, ForkPast: b.partitions.ForkPast, ObjectArchive: objects,
		OpenTransactionLogs: b.partitions.OpenTransactionLogs, LogsOpened: b.partitions.BacklogOpened(), Lapsed: b.session.Lapsed,
	})
	vaultStat := func() telemetry.VaultStat {
		u := b.vault.Usage()
		return telemetry.VaultStat{Entries: u.Entries, Bytes: u.Bytes, MaxBytes: u.MaxBytes, DroppedRecords: u.DroppedRecords}
	}
	if err := errors.Join(b.metrics.Register(telemetry.NewMirrorCollector(m.Stats, int(b.cfg.MetricsPartitionsMax))),
		b.metrics.Register(telemetry.HealthCollector(nodeHealth.Stat)),
		b.metrics.Register(telemetry.NewReadinessCollector(mirror.Readiness(m))), b.metrics.Register(telemetry.NewVaultCollector(vaultStat))); err != nil {
		m.Close()
		return nil, err
	}
	return m, nil
}
