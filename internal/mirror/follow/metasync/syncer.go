package metasync

import (
	"sync/atomic"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/follow/inherit"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/report/inspect"
)

// Syncer copies one mirror's topics, topic configs, ACLs and SCRAM credentials.
type Syncer struct {
	link    *host.Link
	copiers *copier.Set

	// topicFaults are those of the last discovery, sorted by topic.
	topicFaults atomic.Pointer[[]topicFault]
	// inScope has the partition counts of the topics that the last listing found to mirror.
	inScope atomic.Pointer[map[string]int]
	// listedAt is when the last listing was requested.
	listedAt atomic.Int64
	// woken, inspectDue and configsDue ask for a round before its interval is over.
	woken, inspectDue chan struct{}
	configsDue        atomic.Bool
	access            []*accessSync

	topics topicWatch
	// unchanged holds a topicState by name for the topics that needed nothing in the last discovery.
	unchanged atomic.Pointer[map[string]topicState]
	guards    guards
	// revocations belongs to the SCRAM sync.
	revocations revocations
	// accepting counts the AcceptRemovals calls that are writing.
	accepting atomic.Int32
	// settings is the outcome of the last config sync; nil before the first.
	settings   atomic.Pointer[settingsMemory]
	inspection atomic.Pointer[inspect.Findings]
	// brokers is what the last config sync knew of the source's broker settings; nil if nothing.
	brokers atomic.Pointer[inherit.Reading]
	// replicaOffline is set if the last discovery saw a replica whose broker or log directory is down.
	replicaOffline atomic.Bool
	// noACLs is set if the source has no authorizer, and noQuotas if it does not list its quotas to the mirror.
	noACLs, noQuotas atomic.Bool
}

// New returns a syncer that passes the source's metadata on to copiers.
func New(link *host.Link, copiers *copier.Set) *Syncer {
	syncer := &Syncer{link: link, copiers: copiers, woken: make(chan struct{}, 1), inspectDue: make(chan struct{}, 1)}
	syncer.guards.byKind = map[removalKind]*sourceloss.Guard{}
	syncer.topics.listed = syncer.lastListing(link.Node.Image())
	syncer.topics.turnover.Observe(link.Node.Now()-1, syncer.topics.listed, func(string) bool { return true })
	syncer.access = syncer.accessSyncs()
	return syncer
}

// StartDiscovery starts the sync of topics and their configs.
func (syncer *Syncer) StartDiscovery() { syncer.link.Spawn(syncer.discover) }

// StartSecurity starts the ACL, SCRAM and quota syncs and the inspection of the mirror user's access.
func (syncer *Syncer) StartSecurity() {
	for _, s := range syncer.access {
		syncer.link.Spawn(func() { syncer.runAccessSync(s) })
	}
	if client, ok := syncer.link.Client.(inspect.Client); ok {
		syncer.link.Spawn(func() { syncer.inspectLoop(client) })
	}
}

// IsUnlisted reports whether the source has said that it has nothing for the sync of ACLs or of quotas.
func (syncer *Syncer) IsUnlisted(sync string) bool {
	return sync == host.SyncACLs && syncer.noACLs.Load() || sync == SyncQuotas && syncer.noQuotas.Load()
}

// Wake asks for a round of discovery now.
func (syncer *Syncer) Wake() { clock.Signal(syncer.woken) }

// SyncNow asks for a round of every sync and an inspection now.
func (syncer *Syncer) SyncNow() {
	syncer.configsDue.Store(true)
	clock.Signal(syncer.woken)
	clock.Signal(syncer.inspectDue)
	for _, s := range syncer.access {
		clock.Signal(s.due)
	}
}
