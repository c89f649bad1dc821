package server

import (
	"context"
	"time"

	"tidemark/internal/broker/admin"
	"tidemark/internal/broker/api"
	"tidemark/internal/broker/clients"
	"tidemark/internal/broker/clients/handover"
	"tidemark/internal/broker/clients/quiesce"
	"tidemark/internal/broker/clients/redirect"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/metasync"
	"tidemark/internal/mirror/follow/reserved"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkareturn/following"
	"tidemark/internal/telemetry"
)

// openPartitions starts the shards and opens the logs of everything in the image, many at a time.
func (b *Broker) openPartitions(ctx context.Context) error {
	follow := b.startFollowing
	if b.opts.virtual != nil {
		follow = b.followVirtually
	}
	if err := follow(); err != nil {
		return err
	}
	b.chores = newChores(b.ctx)
	b.topics = admin.NewTopics(b.session, admin.TopicOptions{
		Config: b.cfg, LogLevel: telemetry.LevelOf(b.logger), IDs: b.fresh, NewTopicID: b.freshTopicID, AwaitServed: b.partitions.AwaitServed, CoordinatorTopic: b.coordinatorTopic,
		Gate: b.adminGate(), Reserved: b.reservedChanges(),
		CheckCreation: func(ctx context.Context, topic string, isAutomatic bool) error {
			s := b.services.Load()
			if s == nil || s.mirrors == nil {
				return nil // no client is served yet, so this is a coordinator's topic
			}
			if err := b.opts.Upcoming.CheckCreation(b.Image(), topic); err != nil {
				return err
			}
			return s.mirrors.ReservedTopics().CheckCreation(ctx, topic, isAutomatic)
		},
	})
	b.ids = admin.NewProducerIDs(b.session, b.fresh, b.logger)
	b.partitions.Start(b.session, b.vault, b.history, b.fetchers)
	image := b.Image()
	b.dirs.Sweep(image)
	b.dirs.RecordRestore(image)
	b.session.Watch(b.imageComing, b.imageChanged)
	return nil
}

// startServices starts what clients see and opens the gate. What reads every log starts after the backlog.
func (b *Broker) startServices(ctx context.Context) error {
	s := &services{groups: b.newGroups(), txns: b.newTransactions()}
	handovers := handover.New(handover.Deps{NodeID: b.cfg.NodeID, Image: b.Image, Now: b.opts.Now, Clients: clients.New(b.Image, b.opts.Now),
		MirrorsGroup: mirrorconfig.MirrorsGroup, DescribeConsumer: s.groups.DescribeConsumer,
		Offsets: s.groups.Offsets, WriteMarker: api.MarkerWriter{Image: b.Image, Partitions: (*served)(b), Groups: s.groups, Now: b.opts.Now}.Write})
	archive, err := b.newArchive(s.groups)
	if err != nil {
		return err
	}
	if s.mirrors, err = b.startMirrors(s.groups, s.txns, handovers, archive); err != nil {
		return err
	}
	b.services.Store(s)
	s.mirrors.LookAgain() // an image may have come before the mirrors were told of images
	b.showAllCoordinators(s)
	b.startChores()
	b.ids.KeepSpare(b.chores.ctx)
	b.chores.every(spareIDsEvery, func() { b.ids.KeepSpare(b.chores.ctx) })
	if b.opts.Store == nil { // a test with its own store may run for days of virtual time
		b.work.Go(func() { watchStalls(b) })
	}
	handler := quiesce.Wrap(b.newHandler(handovers, s.mirrors.Demand().Add))
	s.requests.Store(handler)
	if b.partitions.HasBacklog() {
		b.gate.admit(handler)
	}
	if err := b.openBacklog(ctx); err != nil {
		return err
	}
	b.startMonitors()
	b.startScrub()
	b.startHistory(s.mirrors)
	b.startArchive(archive, s.mirrors.Restores().Points())
	b.registerMetrics()
	b.gate.release(handler)
	return ctx.Err()
}

// newHandler returns the request handlers behind the filters that follow a change of primary.
func (b *Broker) newHandler(handovers *handover.Service, waiting func(meta.PartitionID) func()) clients.Server {
	holdBytes := int64(16 << 20)
	if limit := b.cfg.QueuedMaxRequestBytes; limit >= 0 {
		holdBytes = limit / 16 // the rest is for writes to other partitions
	}
	redirects := redirect.New(redirect.Deps{Config: b.cfg.Route, Image: b.Image, Now: b.opts.Now, HoldBytes: holdBytes, Waiting: waiting,
		PassClientEpoch: b.topics.PassClientEpoch})
	deps := b.apiDeps()
	deps.Routing = redirects
	return handovers.Clients.Wrap(redirects.Wrap(handovers.Wrap(api.NewServer(deps))))
}

// newGroups makes the group coordinator, which leads nothing yet.
func (b *Broker) newGroups() *coordinator.Coordinator {
	o := coordinator.Options{Node: b.coordinating(), Config: coordinator.ConfigOf(b.cfg), Fresh: b.session.FreshImage, HighWatermark: b.partitions.HighWatermark}
	o.Current, o.PromotedEnd = b.cfg.Current, producerSources{b}.promotedEnd
	o.Config.Group.Ageing = expiryRules(b).Offset
	if v := b.opts.virtual; v != nil {
		o.Random, o.Rules = v.Random, v.Rules.Groups
	}
	return coordinator.New(o)
}

// coordinating is what coordinators have of this node.
func (b *Broker) coordinating() statelog.Node {
	n := statelog.Node{NodeID: b.cfg.NodeID, Image: b.Image, Partitions: (*served)(b), Topics: b.topics, Logger: b.logger, Now: b.opts.Now}
	if v := b.opts.virtual; v != nil {
		n.Context = v.context(context.Background())
	}
	return n
}

// showAllCoordinators tells coordinators that have just been made which partitions of their topics this node leads.
func (b *Broker) showAllCoordinators(s *services) {
	b.showAll(s.groups, coordinator.OffsetsTopic)
	b.showAll(s.txns, transactions.StateTopic)
}

// markers writes the ends of transactions into partitions of this node.
func (b *Broker) markers() api.MarkerWriter {
	return api.MarkerWriter{Image: b.Image, Partitions: (*served)(b), Groups: b.Groups(), Now: b.opts.Now}
}

// adminGate keeps clients from making a change that a return to Kafka would miss.
func (b *Broker) adminGate() admin.Gate {
	gate := following.Gate{Image: b.Image, Now: b.opts.Now}
	return func(ctx context.Context, s admin.Subject, change func() error) error {
		return gate.Pass(ctx, following.Subject(s), change)
	}
}

// reservedChanges keeps clients from making a change that belongs at a mirror's source.
func (b *Broker) reservedChanges() reserved.Changes {
	isUnlisted := func(sync string) func(mirror string) bool {
		return func(mirror string) bool {
			s := b.services.Load()
			return s != nil && s.mirrors != nil && s.mirrors.IsUnlisted(mirror, sync)
		}
	}
	return reserved.Changes{Defaults: b.cfg.Mirror, HasNoACLs: isUnlisted(host.SyncACLs), HasNoQuotas: isUnlisted(metasync.SyncQuotas)}
}

// releaseRecords records a deletion before it happens, so that no cutover can come between the two.
func (b *Broker) releaseRecords(ctx context.Context, tp types.TopicPartition, below types.Offset) error {
	if err := b.Mirrors().Returns().AwaitCopied(ctx, tp, below); err != nil {
		return err
	}
	return b.adminGate()(ctx, admin.Subject{Topic: tp.Topic}, func() error {
		return b.topics.RecordDeletion(ctx, tp.Topic, tp.Partition, below)
	})
}

func (b *Broker) apiDeps() api.Deps {
	groups := admin.NewGroups(b.Groups(), b.session, b.adminGate(), b.logger)
	return api.Deps{
		SessionRules: b.rules.Sessions,
		Image:        b.Image, Settings: b.apiSettings, ClusterID: b.ClusterID(), NodeID: b.cfg.NodeID, Logger: b.logger, Now: b.opts.Now,
		Partitions: (*served)(b), Topics: b.topics, Quotas: b.topics, Groups: groups, ProducerIDs: b.ids,
		Transactions: b.services.Load().txns, Markers: b.markers(), Cluster: admin.NewElections(b.session),
		Operator: operator{b}, Metrics: b.counts, Verbs: verbs{b},
		Shares: newShareNode(b), ShareGroups: groups, StreamsGroups: b.Groups(), FetchedBy: b.partitions.FetchedBy,
		HasVault: b.vault.Viewed, Access: b.access(), Audit: b.audit,
		Security:       admin.NewSecurity(b.session, b.adminGate(), b.reservedChanges()),
		ClusterMirrors: b.cfg.Mirror.KIP1279,
	}
}

func (b *Broker) apiSettings() api.Settings {
	c := b.cfg.Current()
	idle := 2 * time.Minute
	if v := b.opts.virtual; v != nil {
		idle = v.SessionIdle
	}
	return api.Settings{
		AutoCreateTopics: c.AutoCreateTopicsEnable, DeleteTopics: c.DeleteTopicEnable, DefaultPartitions: c.NumPartitions,
		DefaultReplicationFactor: admin.DefaultReplicas(c, b.Image()), FetchMaxBytes: int(c.FetchMaxBytes),
		ReadFromRack: c.Replica.Selector == config.RackAwareSelector, FetchSessionSlots: int(c.FetchSessionCacheSlots), FetchSessionIdle: idle, MaxPartitionsPerDescribe: 2000,
	}
}

// coordinatorTopic returns the request with which a running coordinator creates the named topic.
func (b *Broker) coordinatorTopic(name string) (api.CreateTopic, bool) {
	switch s := b.services.Load(); {
	case s != nil && name == coordinator.OffsetsTopic:
		return s.groups.TopicAsMade(), true
	case s != nil && name == transactions.StateTopic:
		return s.txns.TopicAsMade(), true
	}
	return api.CreateTopic{}, false
}
