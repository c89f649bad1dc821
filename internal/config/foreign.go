package config

import (
	"slices"
	"strings"
)

// ignoredReasons says why a key that Kafka knows has no effect here.
// A prefix ends with a dot.
var ignoredReasons = map[string]string{
	"zookeeper.":                                       "there is no ZooKeeper here: metadata lives in etcd (key metadata)",
	"controller.":                                      "there is no KRaft quorum here: metadata lives in etcd (key metadata)",
	"metadata.log.":                                    "there is no KRaft metadata log here: metadata lives in etcd (key metadata)",
	"metadata.max.":                                    "there is no KRaft metadata log here: metadata lives in etcd (key metadata)",
	"process.roles":                                    "a node's roles follow from the key metadata",
	"broker.id.generation.enable":                      "node ids are configured, never generated",
	"reserved.broker.max.id":                           "node ids are configured, never generated",
	"inter.broker.":                                    "inter.broker.listener.name says how brokers reach each other",
	"num.network.threads":                              "connections are served by goroutines, not a fixed pool",
	"num.io.threads":                                   "requests are served by goroutines; num.shards sets the event loops",
	"background.threads":                               "background work has no fixed pool",
	"queued.max.requests":                              "requests are bounded by bytes: queued.max.request.bytes",
	"num.replica.fetchers":                             "followers fetch over one connection for each leading broker; mirrors have mirror.fetchers.per.source.broker",
	"replica.":                                         "this replication setting does not apply",
	"follower.":                                        "replication throttles are set at run time, by kafka-configs or kafka-reassign-partitions",
	"leader.":                                          "replication throttles are set at run time, by kafka-configs or kafka-reassign-partitions",
	"controlled.shutdown.":                             "a shutdown waits for the controller; it has nothing to retry",
	"log.cleaner.io.":                                  "these keys do not throttle compaction",
	"log.dir.failure.timeout.ms":                       "a failed log dir goes offline at once",
	"log.message.format.version":                       "only record format v2 exists here",
	"log.message.downconversion.enable":                "records are never converted",
	"log.message.timestamp.difference.max.ms":          "use log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms",
	"inter.broker.protocol.version":                    "versions are negotiated by ApiVersions alone",
	"metric.reporters":                                 "metrics are served at /metrics of the HTTP listener",
	"metrics.":                                         "metrics are served at /metrics of the HTTP listener",
	"kafka.metrics.":                                   "metrics are served at /metrics of the HTTP listener",
	"auto.include.jmx.reporter":                        "metrics are served at /metrics of the HTTP listener",
	"client.metrics.":                                  "client telemetry is not collected",
	"telemetry.max.bytes":                              "client telemetry is not collected",
	"share.":                                           "the group coordinator stores the state of share groups",
	"group.share.":                                     "share groups have one assignor, and their group configs have fixed ranges",
	"group.streams.":                                   "streams groups have one assignor, no warm-up tasks and fixed config ranges",
	"group.coordinator.threads":                        "group coordinators run on the partitions' event loops",
	"group.coordinator.append.linger.ms":               "pending commits are batched without a linger time",
	"group.coordinator.new.enable":                     "there is one group coordinator",
	"offsets.commit.required.acks":                     "commits are acks=all",
	"initial.broker.registration.timeout.ms":           "a registration failure is reported immediately",
	"broker.heartbeat.interval.ms":                     "follows from broker.session.timeout.ms",
	"sasl.server.max.receive.size":                     "SASL messages are limited to 64 KiB",
	"sasl.mechanism.controller.protocol":               "controller listeners are not opened",
	"sasl.mechanism":                                   "it is a client setting; brokers use sasl.enabled.mechanisms",
	"security.protocol":                                "it is a client setting; brokers use listeners",
	"max.connection.creation.rate":                     "new connections are bounded in number, not in rate",
	"socket.listen.backlog.size":                       "the system's backlog is used",
	"socket.connection.setup.timeout.":                 "the broker opens no connection but a mirror's (mirror.request.timeout.ms)",
	"request.timeout.ms":                               "a mirror's requests have mirror.request.timeout.ms",
	"delegation.token.":                                "delegation tokens are not served",
	"password.encoder.":                                "no secret is stored encrypted",
	"quota.":                                           "client quotas are set with kafka-configs and allow a burst of ten seconds",
	"replication.quota.":                               "replication throttles allow a burst of one second",
	"alter.config.policy.class.name":                   "classes can't be loaded",
	"create.topic.policy.class.name":                   "classes can't be loaded",
	"remote.log.manager.":                              "there is no tiered storage",
	"remote.log.metadata.":                             "there is no tiered storage",
	"remote.fetch.max.wait.ms":                         "there is no tiered storage",
	"remote.list.offsets.request.timeout.ms":           "there is no tiered storage",
	"log.local.":                                       "there is no tiered storage",
	"log.initial.task.delay.ms":                        "background work starts when the node is ready",
	"producer.purgatory.purge.interval.requests":       "there is no request purgatory to purge",
	"delete.records.purgatory.purge.interval.requests": "there is no request purgatory to purge",
	"eligible.leader.replicas.":                        "eligible leader replicas are always kept",
	"early.start.listeners":                            "listeners open when the node is ready",
	"unstable.":                                        "there are no unstable features to enable",
	"compression.":                                     "compression levels matter only when the broker recompresses, with default levels",

	"socket.send.buffer.bytes":                                   "the system sizes socket buffers",
	"socket.receive.buffer.bytes":                                "the system sizes socket buffers",
	"fetch.purgatory.purge.interval.requests":                    "there is no request purgatory to purge",
	"log.flush.start.offset.checkpoint.interval.ms":              "log starts are written with the recovery points: log.flush.offset.checkpoint.interval.ms",
	"producer.id.expiration.check.interval.ms":                   "idle producers are expired during retention checks: log.retention.check.interval.ms",
	"transaction.partition.verification.enable":                  "partitions of transactions are always verified",
	"transaction.remove.expired.transaction.cleanup.interval.ms": "ids are expired during the check for timed-out transactions",
	"transaction.state.log.compression.codec":                    "transaction state isn't compressed",
	"transaction.two.phase.commit.enable":                        "two-phase commit is not served",
	"group.coordinator.rebalance.protocols":                      "all group protocols are served",
	"group.coordinator.background.threads":                       "group coordinators run on the partitions' event loops",
	"group.consumer.":                                            "groups of the consumer protocol (KIP-848) have the keys group.consumer.session.timeout.ms, .heartbeat.interval.ms, .max.size and .assignors",
	"group.consumer.regex.refresh.interval.ms":                   "expressions are reevaluated on topic changes and every ten minutes",
	"mirror.source.unsafe":                                       "a source older than Kafka 2.1 is always rejected",
	"mirror.groups.never.overwrite":                              "offsets of groups with members here are never overwritten",
}

// refusal gives the reason why a key of Kafka's with this value can't be taken, or "".
func refusal(k, v string) string {
	v = strings.TrimSpace(v)
	switch {
	case k == "remote.log.storage.system.enable" && strings.EqualFold(v, "true"):
		return "tiered storage is not supported: leave it out, or set it to false"
	case k == "authorizer.class.name" && v != "" && !slices.Contains(kafkaAuthorizers, v):
		return "Java classes cannot be loaded, so this authorizer would not run: set authorizer=acl to enforce ACLs"
	case (builtInClasses[k] != nil || k == "security.providers") && v != "":
		return "custom Java classes cannot be loaded"
	case k == "mirror.source.unsafe" && strings.EqualFold(v, "true"):
		return "a source older than Kafka 2.1 can't be mirrored: it does not report where its leader epochs end"
	case k == "mirror.groups.never.overwrite" && strings.EqualFold(v, "false"):
		return "offsets of groups with members here are never overwritten in this version"
	default:
		return ""
	}
}

// ignoredReason looks a foreign key up, whole or by its prefix.
func ignoredReason(k string) (string, bool) {
	if r, ok := ignoredReasons[k]; ok && r != "" {
		return r, true
	}
	for i := len(k) - 1; i > 0; i-- {
		if k[i] != '.' {
			continue
		}
		if r, ok := ignoredReasons[k[:i+1]]; ok {
			return r, true
		}
	}
	if k == "remote.log.storage.system.enable" || k == "authorizer.class.name" || k == "principal.builder.class" {
		return "empty or off, which is already the behavior", true
	}
	return "", false
}
