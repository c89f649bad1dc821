package config

// keysMirror lists mirrors and the vault. All are this project's own.
func keysMirror() []key {
	keys := []key{
		{name: "mirror.epoch.headroom", def: "8", rule: ints(0, 65536), bind: func(b *Broker) any { return &b.Mirror.EpochHeadroom }, doc: "Margin added when the local leader epoch must be raised above a mirrored batch's epoch."},
		{name: "mirror.promotion.batch.partitions", def: "1000", rule: ints(1, 1<<30), bind: func(b *Broker) any { return &b.Mirror.PromotionBatch }, doc: "Partitions that a node promotes at a time. With more than these, a failover lets applications in after the busiest ones and promotes the others in the background."},
		{name: "mirror.switchover.quiet.ms", def: "60000", rule: longs(1), bind: func(b *Broker) any { return &b.Mirror.SwitchoverQuietMs }, doc: "A switchover of more partitions than one batch first fences those that have had no write for this long, while producers still write to the others."},
		{name: "mirror.promotion.step", def: "16", rule: ints(1, 16777216), bind: func(b *Broker) any { return &b.Mirror.PromotionStep },
			doc: "Amount that a failover adds to the highest known leader epoch. " +
				"A step below 112 grows toward that while the source is out of reach. " +
				"A return must hold as many elections at Kafka, and holds none if that takes more than 1,000."},
		{name: "mirror.metadata.refresh.ms", def: "5000", rule: longs(100), bind: func(b *Broker) any { return &b.Mirror.MetadataRefreshMs }, doc: "Interval between refreshes of the source's topics, leaders and cluster id."},
		{name: "mirror.group.sync.ms", def: "1000", rule: longs(100), bind: func(b *Broker) any { return &b.Mirror.GroupSyncMs }, doc: "Interval between group offset syncs."},
		{name: "mirror.transaction.sample.ms", def: "250", rule: longs(-1), bind: func(b *Broker) any { return &b.Mirror.TransactionSampleMs }, doc: "Time between two reads of the source's high watermarks and `__consumer_offsets`, from which a consistent failover finds its point. It also spaces the reads of `__transaction_state`. With -1 or 0, none of them is read: consumer offsets are not covered, and older producer instances may not stay fenced."},
		{name: "mirror.transaction.keep.ids", rule: text(), bind: func(b *Broker) any { return &b.Mirror.TransactionKeepIDs }, doc: "RE2 expression for transactional ids whose open transactions a failover or switchover keeps, as it does Flink's. Ids that commit consumer offsets are never kept."},
		{name: "mirror.transaction.abort.ids", rule: text(), bind: func(b *Broker) any { return &b.Mirror.TransactionAbortIDs }, doc: "RE2 expression for transactional ids whose open transactions are aborted even if they look like Flink's or match `mirror.transaction.keep.ids`."},
		{name: "mirror.config.sync.ms", def: "5000", rule: longs(100), bind: func(b *Broker) any { return &b.Mirror.ConfigSyncMs }, doc: "Interval between topic config syncs."},
		{name: "mirror.config.exclude", def: "follower.replication.throttled.replicas,leader.replication.throttled.replicas,min.insync.replicas,unclean.leader.election.enable,remote.storage.enable,local.retention.ms,local.retention.bytes", rule: listOf(), bind: func(b *Broker) any { return &b.Mirror.ConfigExclude }, doc: "Topic configs that aren't copied from the source."},
		{name: "mirror.retention.ms", def: "-2", rule: longs(-2), bind: func(b *Broker) any { return &b.Mirror.RetentionMs }, doc: "retention.ms of mirrored topics; -1: no limit; -2: the source's. With any other value than -2 the standby applies retention itself and keeps records that the source deletes."},
		{name: "mirror.retention.bytes", def: "-2", rule: longs(-2), bind: func(b *Broker) any { return &b.Mirror.RetentionBytes }, doc: "retention.bytes of mirrored topics, with the same special values and effect as mirror.retention.ms."},
		{name: "mirror.history.ms", def: "86400000", rule: longs(0), bind: func(b *Broker) any { return &b.Mirror.HistoryMs }, doc: "How far back mirrored topics, group offsets, settings and ACLs can be restored; 0 turns the history off."},
		{name: "mirror.history.topics", def: "", rule: listOf(), bind: func(b *Broker) any { return &b.Mirror.HistoryTopics }, doc: "mirror.history.ms for single topics, as a list of TOPIC=MS. A name that ends with * is a prefix, and the first match applies."},
		{name: "mirror.history.interval.ms", def: "2000", rule: longs(50), bind: func(b *Broker) any { return &b.Mirror.HistoryIntervalMs }, doc: "Interval at which the node records changes in the history, and so the precision of a restore."},
		{name: "mirror.history.max.bytes", def: "-1", rule: longs(-1), bind: func(b *Broker) any { return &b.Mirror.HistoryMaxBytes }, doc: "Maximum size of the history in each log directory; -1 for no fixed limit. The history also gives way when free space runs low."},
		{name: "mirror.rpo.ms", def: "30000", rule: longs(0), bind: func(b *Broker) any { return &b.Mirror.RPOMs }, doc: "Recovery point objective: mirror check fails when a record has been missing for longer."},
		{name: "mirror.check.accept", rule: listOf(), bind: func(b *Broker) any { return &b.Mirror.CheckAccept },
			doc: "Ids of the findings of mirror check that you accept. They stay listed, count as passed and raise no alert."},
		{name: "mirror.acl.sync.ms", def: "10000", rule: longs(-1), bind: func(b *Broker) any { return &b.Mirror.ACLSyncMs }, doc: "Interval between ACL syncs; -1 disables them. A mirror removes only the ACLs that it copied."},
		{name: "mirror.acl.include", def: "*", rule: listOf(), bind: func(b *Broker) any { return &b.Mirror.ACLInclude }, doc: "ACLs to copy, as rules of the form resource;name;operation;permission;principal. * or an omitted field matches anything. Name and principal are RE2 expressions."},
		{name: "mirror.acl.exclude", def: "CLUSTER;*;CLUSTER_ACTION", rule: listOf(), bind: func(b *Broker) any { return &b.Mirror.ACLExclude }, doc: "ACLs not to copy; same form as mirror.acl.include, which it overrides. The default keeps the source's brokers from acting as brokers here."},
		{name: "mirror.scram.sync.ms", def: "10000", rule: longs(-1), bind: func(b *Broker) any { return &b.Mirror.ScramSyncMs }, doc: "Interval between SCRAM user syncs; -1 disables them. Credentials are copied only from a Tidemark source, over TLS, with CLUSTER_ACTION or ALTER on its cluster. Otherwise users without local credentials are reported."},
		{name: "mirror.throttle.bytes.per.second", def: "-1", rule: longs(-1), bind: func(b *Broker) any {
			return &b.Mirror.ThrottleBytesPerSec
		}, doc: "Maximum rate at which each node fetches from a mirror's source; -1 for no limit."},
		{name: "mirror.total.throttle.bytes.per.second", def: "-1", rule: longs(-1), bind: func(b *Broker) any {
			return &b.Mirror.TotalBytesPerSec
		},
			doc: "Maximum rate at which all nodes together fetch from a mirror's source, including verification; " +
				"-1 for no limit."},
		keyKeptRetention(),
		{name: "mirror.fetch.max.bytes", def: "16777216", rule: int32s(1024), bind: func(b *Broker) any { return &b.Mirror.FetchMaxBytes }, doc: "Maximum bytes per fetch from the source."},
		{name: "mirror.partition.fetch.bytes", def: "4194304", rule: int32s(1024), bind: func(b *Broker) any { return &b.Mirror.PartitionFetchBytes }, doc: "Maximum bytes per partition in a fetch from the source."},
		{name: "mirror.fetch.min.bytes", def: "1", rule: int32s(0), bind: func(b *Broker) any { return &b.Mirror.FetchMinBytes }, doc: "Minimum bytes that a fetch waits for at the source."},
		{name: "mirror.fetch.max.wait.ms", def: "500", rule: longs(0), bind: func(b *Broker) any { return &b.Mirror.FetchMaxWaitMs }, doc: "Maximum time that a fetch waits at the source."},
		{name: "mirror.fetch.idle.wait.ms", def: "3000", rule: rule{kind: KindLong, max: 5000}, bind: func(b *Broker) any { return &b.Mirror.FetchIdleWaitMs }, own: true,
			doc: "Limit on the wait of a fetch whose partitions are all idle, which grows by mirror.fetch.max.wait.ms per 1,000 partitions to spare the source. A write ends the wait at once, but the reported recovery point includes it. 0 turns this off, and keeps quiet partitions in the fetch sessions of busy ones."},
		{name: "mirror.fetchers.per.source.broker", def: "1", rule: ints(1, 64), bind: func(b *Broker) any { return &b.Mirror.FetchersPerSource }, doc: "Fetch sessions with each broker of the source. A distant broker gets more as needed."},
		{name: "mirror.max.connections.per.source.broker", def: "32", rule: ints(1, 256), bind: func(b *Broker) any { return &b.Mirror.MaxConnections }, doc: "Limit up to which a mirror adds fetch connections to a source broker that is distant or has many quiet partitions, on each node; 1 adds none."},
		{name: "mirror.inflight.max.bytes", def: "67108864", rule: longs(1024), bind: func(b *Broker) any { return &b.Mirror.MaxInflightBytes }, doc: "Maximum bytes fetched but not yet appended, per source broker."},
		{name: "mirror.request.timeout.ms", def: "30000", rule: longs(100), bind: func(b *Broker) any { return &b.Mirror.RequestTimeoutMs }, doc: "How long a request to the source may take."},
		{name: "mirror.retry.backoff.ms", def: "100", rule: longs(1), bind: func(b *Broker) any { return &b.Mirror.RetryBackoffMs }, doc: "Initial backoff after a failed request to the source."},
		{name: "mirror.retry.backoff.max.ms", def: "5000", rule: longs(1), bind: func(b *Broker) any { return &b.Mirror.RetryBackoffMaxMs }, doc: "Maximum backoff after failed requests to the source."},
		{name: "mirror.replication.factor", def: "0", rule: int16s(0), bind: func(b *Broker) any { return &b.Mirror.ReplicationFactor }, doc: "Replication factor of newly mirrored topics; 0 means one replica per live broker, up to three. Existing topics are unchanged."},
		{name: "mirror.verify.interval.ms", def: "-1", rule: longs(-1), bind: func(b *Broker) any { return &b.Mirror.VerifyIntervalMs }, doc: "Pause between background verifications; -1 disables them."},
		{name: "mirror.verify.bytes.per.second", def: "10485760", rule: longs(-1), bind: func(b *Broker) any { return &b.Mirror.VerifyBytesPerSec }, doc: "Maximum rate at which background verification reads from the source; -1 for no limit."},
		{name: "mirror.watch.source.ms", def: "5000", rule: longs(-1), bind: func(b *Broker) any { return &b.Mirror.WatchSourceMs }, doc: "Interval between checks of the old source for new writes (split brain) after a failover; -1 disables them. With 5,000 or more partitions on a node, slow checks stretch it up to four times."},
		{name: "mirror.kip1279.enable", def: "false", rule: boolean(), bind: func(b *Broker) any { return &b.Mirror.KIP1279 }, doc: "Experimental. Serve the KIP-1279 prototype's ListClusterMirrors and DescribeClusterMirrors (keys 98 and 99), and use them with sources that report no timelines. A mirror can override the latter."},
		{name: StartPositionKey, def: "earliest", rule: text(), bind: func(b *Broker) any { return &b.Mirror.StartPosition }, doc: "Where a new mirror starts in the topics that the source already has: earliest, earliest-local, latest, or a time such as 2026-03-01T08:00:00Z. Topics and partitions created later are copied whole."},
		keyGapPolicy(),
		{name: "vault.dir", def: "", rule: text(), bind: func(b *Broker) any { return &b.Vault.Dir }, doc: "Vault directory. Default: vault/ in the first log directory. On the logs' file system, whole segments are linked instead of copied."},
		{name: "vault.max.bytes", def: "-1", rule: longs(-1), bind: func(b *Broker) any { return &b.Vault.MaxBytes }, doc: "Maximum vault size; -1 for no limit. A full vault blocks truncation; only a follower's uncommitted, divergent records may be dropped."},
		{name: "vault.max.age.ms", def: "-1", rule: longs(-1), bind: func(b *Broker) any { return &b.Vault.MaxAgeMs }, doc: "Age at which vault entries are purged, except protected ones; -1: never."},
	}
	keys = append(keys, keysRoute()...)
	keys = append(keys, keysArchive()...)
	for i := range keys {
		keys[i].own = true
	}
	return keys
}

// keyKeptRetention has a default that depends on the mirror (mirrorconfig.KeptRetention).
func keyKeptRetention() key {
	return key{name: "mirror.kept.retention.ms", def: "-2", rule: longs(-2), bind: func(b *Broker) any {
		return &b.Mirror.KeptRetentionMs
	},
		doc: "How long a topic can be restored after the source has deleted it; -1: until its copy is dropped; " +
			"-2: seven days, or like -1 for a mirror that was created before release 0.7.0."}
}

// keyGapPolicy is the setting of R28.
func keyGapPolicy() key {
	return key{name: "gap.policy", def: "continue", rule: words("fail", "continue"),
		bind: func(b *Broker) any { return &b.Mirror.GapPolicy },
		doc: "Whether a mirror stops or skips ahead when the source deletes records before they are copied. " +
			"Skipping moves the older records to the vault. Kafka Streams topics named `*-repartition` always " +
			"continue. By default, so do the `*-subscription-registration-topic` and `*-subscription-response-topic` " +
			"of a foreign-key join."}
}
