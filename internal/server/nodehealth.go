package server

import (
	"context"
	"time"

	"tidemark/internal/broker/health"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/tokafka/ledger"
	"tidemark/internal/protocol/source"
)

// newHealth connects package health to the node's listeners, directories and metadata store.
func newHealth(b *Broker) *health.Node {
	n := &health.Node{ID: b.cfg.NodeID, Interfaces: health.PEMInterfaces(b.cfg), Quorum: func() health.Quorum {
		return quorumOf(b)
	}}
	n.Peers = func() health.Peers { return peersOf(b) }
	n.TryStore = func(ctx context.Context) health.StoreTrial { return tryStore(ctx, b) }
	n.Vault = func() (size, limit int64) {
		u := b.vault.Usage()
		return u.Bytes, u.MaxBytes
	}
	n.Removals = func() []verdict.Note { return ledger.UnlistedNotes(b.Image(), b.vault, n.ID) }
	n.Stalled = func() []string { return b.stalls.State().Dirs }
	for _, l := range b.cfg.Listeners {
		if stores := b.credentials.Stores(l.Name); stores != nil {
			n.Interfaces = append(n.Interfaces, health.Listener(l.Name, stores, b.cfg.ClientAuth(l.Name)))
		}
	}
	for _, d := range b.dirs.Opened() {
		disk := &health.Disk{Path: d.Path, Free: d.FS.FreeBytes}
		b.chores.every(health.SampleEvery, func() { disk.Sample(time.Now()) })
		n.Disks = append(n.Disks, disk)
	}
	return n
}

func peersOf(b *Broker) health.Peers {
	if b.peerClient == nil {
		return health.Peers{}
	}
	p := health.Peers{Config: b.peerClient.Config(), Options: source.Options{Logger: b.logger, ClusterID: b.ClusterID()}}
	for e := range b.Image().Brokers() {
		if peer, ok := (peers{b}).Peer(e.ID); ok && e.ID != b.cfg.NodeID {
			p.Brokers = append(p.Brokers, peer)
		}
	}
	return p
}

func quorumOf(b *Broker) health.Quorum {
	q := health.Quorum{Lapsed: b.session.Lapsed()}
	if b.quorum == nil {
		return q
	}
	local, image := b.quorum.Local(), b.Image()
	q.HasLeader, q.Voters, q.Bytes, q.MaxBytes = local.HasLeader, len(local.Voters), local.Bytes, local.MaxBytes
	for member, name := range local.Voters {
		node, named := NodeOfMember(name)
		if _, registered := image.BrokerEpoch(node); named && !registered {
			q.Down = append(q.Down, member)
		}
	}
	return q
}
