package mirror

import (
	"context"
	"errors"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/follow/groupsync"
	"tidemark/internal/mirror/follow/keptcopies"
	"tidemark/internal/mirror/follow/rateshare"
	"tidemark/internal/mirror/follow/reserved"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/arrivals"
	"tidemark/internal/mirror/report/holdings"
	"tidemark/internal/mirror/report/verify"
	"tidemark/internal/mirror/restore"
	"tidemark/internal/mirror/role/cutovercopy"
	"tidemark/internal/mirror/role/drain"
	"tidemark/internal/mirror/role/drill"
	"tidemark/internal/mirror/role/failback"
	"tidemark/internal/mirror/role/failover"
	"tidemark/internal/mirror/role/preview"
	"tidemark/internal/mirror/role/rewind"
	"tidemark/internal/mirror/role/route"
	"tidemark/internal/mirror/role/switchover"
	"tidemark/internal/mirror/tokafka"
	"tidemark/internal/mirror/tokafka/truncation"
	"tidemark/internal/mirror/txn/offsetlog"
	"tidemark/internal/mirror/txn/pointfinder"
	"tidemark/internal/protocol/source"
)

// assemble connects the services of a node. It starts no mirror.
func assemble(env *host.Env) *Mirrors {
	peers := peer.NewRouter(env)
	m := &Mirrors{env: env, peers: peers, runs: map[string]*run{}, changed: map[meta.PartitionID]bool{}, all: true, wake: make(chan struct{}, 1)}
	m.promotions = copier.NewPromotions(m.copiersOf, m.recheck)
	m.verifier = verify.New(env, m.linkOf)
	m.planner = preview.New(env, peers)
	m.routes = route.New(route.Deps{
		Config: env.Config.Route, Node: env.Node, Update: env.Update, Emit: env.Emit, Start: env.Start, Ctx: env.Ctx,
		Clusters: route.Clusters{OwnID: env.Node.ClusterID, OwnLogin: env.OwnLogin, Open: env.Open},
	})
	m.producers = m.newProducers()
	m.openTxns = m.newOpenTransactions()
	m.setAside = keptcopies.NewService(env.Node, peers, env.Past, func() string { return env.IDs.Fresh() })
	m.holdings = holdings.New(holdings.Deps{
		Config: env.Config, Image: env.Node.Image, Now: env.Node.Now, Peers: peers, History: env.Past, Vault: env.Vault,
	})
	m.rewinds = rewind.New(env, peers, m.rewindableOf)
	m.drills = drill.New(drill.Deps{Env: env, Peers: peers, Copiers: m.copiersOf, Status: m.StatusEverywhere})
	m.cutovers = cutovercopy.New(cutovercopy.Deps{
		Env: env, Peers: peers, Forks: m.drills, Mirror: m.cutoverMirrorOf, Point: m.consistentPoint,
	})
	m.failovers = failover.New(failover.Deps{
		Env: env, Peers: peers, Promoter: m.promoterOf, Status: m.statusOf, Routes: m.routes,
		OpenTransactions: m.openTxns, Deleted: deletedTopics{m}, TransactionalIDs: m.producers.TransactionalIDs,
		Rewinds: m.rewinds, Cutovers: m.cutovers,
		Drains: drain.New(drain.Deps{
			Node: env.Node, Peers: peers, LedHere: env.LedHere, Mirror: func(name string) *drain.Mirror { return m.run(name).drainable() },
		}),
	})
	m.failbacks = failback.New(failback.Deps{Env: env, Peers: peers, Promotions: m.promotions, Copiers: m.copiersOf, Preview: m.Preview})
	m.switchovers = switchover.New(switchover.Deps{
		Env: env, Peers: peers, Running: m.running, Status: m.Status, Promote: m.failovers.Promote,
		Create: m.Create, Reverse: m.failbacks.Reverse, Ended: m.LookAgain, Routes: m.routes, WriteAbortMarker: env.WriteAbortMarker, OpenTransactions: m.openTxns,
	})
	points := pointfinder.New(pointfinder.Deps{
		Node: env.Node, Peers: peers, History: env.Past, Config: env.Config, Logger: env.Logger,
		LedHere: env.LedHere, Copiers: m.copiersOf, Source: m.offsetLogOf,
		Undiscovered: func(name string) []core.TxnFacts {
			if r := m.run(name); r != nil {
				return r.history.Undiscovered()
			}
			return nil
		},
	})
	m.restores = restore.New(restore.Deps{
		Node: env.Node, Peers: peers, Forks: m.drills, History: env.Past, ForkPast: env.ForkPast, Config: env.Config, IDs: env.IDs, Update: env.Update, Emit: env.Emit,
		Archive: env.ObjectArchive, Commit: env.CommitAll, LedHere: env.LedHere, Groups: env.GroupTable, Points: points,
		SetAside: m.setAside, IsSourceTopic: m.ReservedTopics().IsKnownAtSource,
	})
	m.returns = tokafka.New(env, peers, m.failbacks.Failback, m.routes, m.restores, m.cutovers.Continue)
	m.truncations = truncation.New(env, peers)
	registerProbes(m)
	m.arrivals = arrivals.New(arrivals.Deps{
		Node: env.Node, Peers: peers, Groups: env.GroupTable, Clients: env.Clients, LedHere: env.LedHere, Dial: env.DialWriter, TransactionalIDs: m.producers.TransactionalIDs,
	})
	rateshare.Register(peers, m.dividerOf)
	groupsync.Register(env, peers, m.groupsOf)
	peers.Handle(peer.OpState, m.stateHere)
	peers.Handle(peer.OpGap, m.acceptGapHere)
	peers.Handle(peer.OpEnds, func(_ context.Context, p peer.Request) ([]peer.Outcome, error) { return m.endsHere(p), nil })
	peers.Handle(peer.OpStatus, func(_ context.Context, p peer.Request) ([]peer.Outcome, error) { return m.statusHere(p), nil })
	return m
}

// ReservedTopics decides which topics may be created while a mirror's source is the primary.
func (m *Mirrors) ReservedTopics() reserved.Topics {
	return reserved.Topics{
		Image: m.env.Node.Image,
		WasListed: func(name, topic string) bool {
			r := m.run(name)
			return r != nil && r.metadata.IsListed(topic)
		},
		Lookup: func(ctx context.Context, name, topic string) (*source.Metadata, error) {
			link := m.linkOf(name)
			if link == nil {
				return nil, errors.New("the mirror is still starting on this node")
			}
			client, err := link.Source()
			if err != nil {
				return nil, err
			}
			return client.Metadata(ctx, []string{topic})
		},
	}
}

// IsUnlisted reports whether a mirror's source has said that it has no ACLs or quotas for the mirror to copy.
func (m *Mirrors) IsUnlisted(name, sync string) bool {
	r := m.run(name)
	return r != nil && r.metadata.IsUnlisted(sync)
}

// The lookups below give a service the part of a running mirror that it needs, or nil.

func (m *Mirrors) running(name string) (*host.Link, *groupsync.Syncer) {
	if r := m.run(name); r != nil {
		return r.link, r.groups
	}
	return nil, nil
}

func (m *Mirrors) linkOf(name string) *host.Link {
	if r := m.run(name); r != nil {
		return r.link
	}
	return nil
}

func (m *Mirrors) copiersOf(name string) *copier.Set {
	if r := m.run(name); r != nil {
		return r.copiers
	}
	return nil
}

func (m *Mirrors) groupsOf(name string) *groupsync.Syncer {
	if r := m.run(name); r != nil {
		return r.groups
	}
	return nil
}

func (m *Mirrors) promoterOf(name string) *failover.Promoter {
	if r := m.run(name); r != nil {
		return r.promoter
	}
	return nil
}

func (m *Mirrors) rewindableOf(name string) *rewind.Mirror {
	if r := m.run(name); r != nil {
		return &rewind.Mirror{
			Copiers: r.copiers, Groups: r.groups, Transactional: r.history.TransactionalGroups,
			SampledAt: r.history.SampledAt, TailTimes: r.watch.TailTimes,
		}
	}
	return nil
}

func (m *Mirrors) offsetLogOf(name string) (reader *offsetlog.Reader, hasGroup func(string) bool) {
	if r := m.run(name); r != nil {
		return r.history.Reader(), r.link.Filter().Group
	}
	return nil, nil
}
