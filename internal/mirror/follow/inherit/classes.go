// Package inherit makes the broker settings of a mirror's source the defaults of this cluster. It classifies
// Kafka's settings, reads them from a source, and decides when each may take effect here.
package inherit

import (
	"slices"
	"strings"
)

// Class says what a standby does with one of the source's broker settings.
type Class string

// The classes of broker settings.
const (
	// Inherited settings apply here, unless the operator has set them.
	Inherited Class = "inherited"
	// Compared settings are never applied. The mirror's check reports a difference that matters.
	Compared Class = "compared"
	// Irrelevant settings have no counterpart here that applications would notice.
	Irrelevant Class = "irrelevant"
)

// Group is a set of broker settings that have the same class for the same reason.
type Group struct {
	Class Class
	About string
	// Keys are names, or prefixes that end in a dot.
	Keys []string
}

func group(class Class, about, keys string) Group { return Group{class, about, strings.Fields(keys)} }

// Groups classifies every broker setting of Kafka 4.4.
var Groups = []Group{
	group(Inherited, "Retention and compaction", `log.cleanup.policy log.retention.ms log.retention.minutes
		log.retention.hours log.retention.bytes log.cleaner.delete.retention.ms log.cleaner.min.compaction.lag.ms
		log.cleaner.max.compaction.lag.ms log.cleaner.min.cleanable.ratio`),
	group(Inherited, "Records", `message.max.bytes compression.type log.message.timestamp.type
		log.message.timestamp.before.max.ms log.message.timestamp.after.max.ms fetch.max.bytes`),
	group(Inherited, "Segments", `log.segment.bytes log.roll.ms log.roll.hours log.roll.jitter.ms log.roll.jitter.hours
		log.index.size.max.bytes log.index.interval.bytes log.segment.delete.delay.ms log.preallocate
		log.flush.interval.messages log.flush.interval.ms`),
	group(Inherited, "Creating and deleting topics", `auto.create.topics.enable num.partitions
		default.replication.factor delete.topic.enable`),
	group(Inherited, "Producers and transactions", `producer.id.expiration.ms transaction.max.timeout.ms
		transactional.id.expiration.ms`),
	group(Inherited, "Consumer groups", `group.min.session.timeout.ms group.max.session.timeout.ms group.max.size
		group.initial.rebalance.delay.ms group.consumer.session.timeout.ms group.consumer.heartbeat.interval.ms
		group.consumer.max.size group.consumer.assignors group.consumer.migration.policy offsets.retention.minutes
		offset.metadata.max.bytes`),
	group(Inherited, "Share groups", `group.share.record.lock.duration.ms group.share.delivery.count.limit
		group.share.partition.max.record.locks group.share.session.timeout.ms group.share.heartbeat.interval.ms
		group.share.max.size group.share.max.share.sessions`),
	group(Inherited, "Streams groups", `group.streams.session.timeout.ms group.streams.heartbeat.interval.ms
		group.streams.max.size group.streams.num.standby.replicas group.streams.initial.rebalance.delay.ms
		group.streams.assignment.interval.ms group.streams.task.offset.interval.ms group.streams.acceptable.recovery.lag
		group.streams.rack.aware.assignment.tags`),

	group(Compared, "Ways to connect and to get access", `listeners listener.security.protocol.map ssl.client.auth
		sasl.enabled.mechanisms delegation.token.secret.key authorizer.class.name principal.builder.class`),
	{Compared, "Rules that decide who a client is", IdentityKeys},
	group(Compared, "Limits that a node reads only at startup", `socket.request.max.bytes connections.max.idle.ms`),
	group(Compared, "Replication, through each topic's value", `min.insync.replicas unclean.leader.election.enable`),
	group(Compared, "Defaults that a node has no key for, through each topic's value", `max.decompressed.message.bytes
		compression.gzip.level compression.lz4.level compression.zstd.level log.local.retention.bytes
		log.local.retention.ms log.remote.copy.lag.bytes log.remote.copy.lag.ms`),

	group(Irrelevant, "Identity, addresses and directories of one broker", `node.id broker. process.roles
		advertised.listeners early.start.listeners log.dir log.dirs log.dir.failure.timeout.ms cordoned.log.dirs
		config.providers initial.broker.registration.timeout.ms server.max.startup.time.ms`),
	group(Irrelevant, "Each cluster's own keys, trust and authentication machinery", `ssl. sasl. security.
		inter.broker.listener.name connection.failed.authentication.delay.ms delegation.token.`),
	group(Irrelevant, "The controller, and replication between brokers", `controller. metadata. internal.metadata.
		replica. replication.quota. alter.log.dirs. auto.leader.rebalance.enable controlled.shutdown.enable
		leader.imbalance.check.interval.seconds unclean.leader.election.interval.ms request.timeout.ms`),
	group(Irrelevant, "Threads, buffers and connections, which depend on the machine", `background.threads
		num.io.threads num.network.threads num.recovery.threads.per.data.dir num.replica. queued. socket.
		max.connection.creation.rate max.connections max.connections.per.ip max.connections.per.ip.overrides
		max.incremental.fetch.session.cache.slots max.request.partition.size.limit fetch.purgatory. producer.purgatory.
		delete.records.purgatory. share.fetch.purgatory. add.partitions.to.txn. quota.window.`),
	group(Irrelevant, "Background tasks", `log.cleaner.enable log.cleaner.threads log.cleaner.backoff.ms
		log.cleaner.dedupe.buffer.size log.cleaner.io. log.retention.check.interval.ms log.initial.task.delay.ms
		log.flush.scheduler.interval.ms log.flush.offset.checkpoint.interval.ms
		log.flush.start.offset.checkpoint.interval.ms offsets.retention.check.interval.ms
		producer.id.expiration.check.interval.ms transaction.abort.timed.out.transaction.cleanup.interval.ms
		transaction.remove.expired.transaction.cleanup.interval.ms`),
	group(Irrelevant, "How coordinators store state and schedule work", `offsets.topic. offsets.load.buffer.size
		offsets.commit.timeout.ms transaction.state.log. transaction.partition.verification.enable group.coordinator.
		share.coordinator. group.consumer.assignment.interval.ms group.consumer.assignor.offload.enable
		group.consumer.regex.refresh.interval.ms group.share.assignment.interval.ms group.share.assignor.offload.enable
		group.share.assignors group.share.initialize.retry.interval.ms group.share.persister.class.name
		group.streams.assignors group.streams.assignor.offload.enable`),
	group(Irrelevant, "Bounds on the configs of single groups, which are wider here", `group.consumer.min.
		group.consumer.max.assignment.interval.ms group.consumer.max.heartbeat.interval.ms
		group.consumer.max.session.timeout.ms group.share.min. group.share.max.assignment.interval.ms
		group.share.max.delivery.count.limit group.share.max.heartbeat.interval.ms
		group.share.max.partition.max.record.locks group.share.max.record.lock.duration.ms
		group.share.max.session.timeout.ms group.streams.min. group.streams.max.session.timeout.ms
		group.streams.max.heartbeat.interval.ms group.streams.max.assignment.interval.ms
		group.streams.max.standby.replicas group.streams.max.warmup.replicas`),
	group(Irrelevant, "Features that Tidemark does not serve", `remote. follower.fetch.last.tiered.offset.enable
		group.streams.topology. group.streams.num.warmup.replicas
		errors.deadletterqueue. group.share.dlq. transaction.two.phase.commit.enable unstable.
		create.topic.policy.class.name alter.config.policy.class.name client.quota.callback.class`),
	group(Irrelevant, "Metrics", `metric.reporters metrics. kafka.metrics. telemetry.max.bytes`),
}

// IdentityKeys decide which principal a client's credentials stand for, and for how long.
var IdentityKeys = []string{
	"ssl.principal.mapping.rules", "sasl.kerberos.principal.to.local.rules", "sasl.oauthbearer.expected.issuer",
	"sasl.oauthbearer.expected.audience", "sasl.oauthbearer.sub.claim.name", "connections.max.reauth.ms",
}

// ClassOf returns the class of a broker setting, or "". A name takes precedence over a prefix.
func ClassOf(key string) Class {
	var byPrefix Class
	covers := func(prefix string) bool { return strings.HasSuffix(prefix, ".") && strings.HasPrefix(key, prefix) }
	for _, g := range Groups {
		if slices.Contains(g.Keys, key) {
			return g.Class
		}
		if slices.ContainsFunc(g.Keys, covers) {
			byPrefix = g.Class
		}
	}
	return byPrefix
}
