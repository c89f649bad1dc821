package config

// keysNode lists identity, folders, network and logging of the process.
func keysNode() []key {
	return []key{
		{name: "node.id", def: "1", rule: int32s(0), bind: func(b *Broker) any { return &b.NodeID },
			doc: "Node id. Stored in each log directory's meta.properties and checked at startup."},
		{name: "broker.id", rule: int32s(0), alias: "node.id", unit: 1, doc: "Older name of node.id."},
		{name: "cluster.id", def: "", rule: text(), bind: func(b *Broker) any { return &b.ClusterID }, own: true,
			doc: "Expected cluster id. If empty, it is read from meta.properties or generated."},
		{name: "broker.rack", def: "", rule: text(), bind: func(b *Broker) any { return &b.Rack }, doc: "Rack of this node (KIP-36)."},
		{name: "log.dirs", def: "tidemark-data", rule: someOf(), bind: func(b *Broker) any { return &b.LogDirs },
			doc: "Directories that hold partitions."},
		{name: "log.dir", rule: someOf(), alias: "log.dirs", doc: "A single log directory; log.dirs takes precedence."},
		{name: "metadata", def: "embedded", rule: text(), bind: func(b *Broker) any { return &b.Metadata }, own: true,
			doc: "Where metadata lives: embedded, or etcd://host:port[,host:port...]."},
		{name: "metadata.dir", def: "", rule: text(), bind: func(b *Broker) any { return &b.MetadataDir }, own: true,
			doc: "Directory of the embedded metadata store. Default: metadata/ in the first log directory."},
		{name: "metadata.join", def: "", rule: text(), bind: func(b *Broker) any { return &b.MetadataJoin }, own: true,
			doc: "HTTP address (HOST:PORT) of a node in the cluster to join on first start."},
		{name: "metadata.host", def: "", rule: text(), bind: func(b *Broker) any { return &b.MetadataHost }, own: true,
			doc: "Host at which other quorum members reach this node. Default: that of the first advertised listener. No port opens until a second node joins."},
		{name: "metadata.peer.port", def: "0", rule: int32s(0), bind: func(b *Broker) any { return &b.MetadataPeerPort }, own: true,
			doc: "Port for other quorum members; 0 picks a free one. It cannot change once in use."},
		{name: "metadata.client.port", def: "0", rule: int32s(0), bind: func(b *Broker) any { return &b.MetadataClientPort }, own: true,
			doc: "Metadata port for brokers outside the quorum; 0 picks a free one. It cannot change once in use."},
		{name: "metadata.ssl.keystore.location", def: "", rule: text(), bind: func(b *Broker) any { return &b.MetadataSSLKeystoreLocation }, own: true,
			doc: "PEM certificate chain for connections to quorum members or an external etcd. Includes the private key unless metadata.ssl.key.location is set. The CA should sign only this cluster's nodes."},
		{name: "metadata.ssl.key.location", def: "", rule: text(), bind: func(b *Broker) any { return &b.MetadataSSLKeyLocation }, own: true,
			doc: "PEM file with the private key of metadata.ssl.keystore.location."},
		{name: "metadata.ssl.truststore.location", def: "", rule: text(), bind: func(b *Broker) any { return &b.MetadataSSLTruststoreLocation }, own: true,
			doc: "PEM file of CAs trusted for quorum members or an external etcd. Setting it enables TLS."},
		{name: "metadata.plaintext", def: "false", rule: boolean(), bind: func(b *Broker) any { return &b.MetadataPlaintext }, own: true,
			doc: "Allow the embedded store to listen beyond loopback without TLS. Use only on a network restricted to the nodes."},
		{name: "metadata.username", def: "", rule: text(), bind: func(b *Broker) any { return &b.MetadataUsername }, own: true,
			doc: "User name for an external etcd."},
		{name: "metadata.password", def: "", rule: text(), bind: func(b *Broker) any { return &b.MetadataPassword }, own: true, sensitive: true,
			doc: "Password of metadata.username."},
		{name: "broker.session.timeout.ms", def: "9000", rule: longs(1000), bind: func(b *Broker) any { return &b.MetadataTTLMs },
			doc: "Time without a heartbeat after which a broker's registration expires."},
		{name: "auto.leader.rebalance.enable", def: "true", rule: boolean(), bind: func(b *Broker) any { return &b.AutoLeaderRebalance },
			doc: "Automatically move leadership back to preferred replicas."},
		{name: "leader.imbalance.check.interval.seconds", def: "300", rule: longs(1), bind: func(b *Broker) any { return &b.LeaderImbalanceCheckSeconds },
			doc: "Interval between leader imbalance checks."},
		{name: "leader.imbalance.per.broker.percentage", def: "10", rule: ints(0, 100), bind: func(b *Broker) any { return &b.LeaderImbalancePercent },
			doc: "Percentage of a broker's preferred partitions that may be led elsewhere before a rebalance."},
		{name: "controlled.shutdown.enable", def: "true", rule: boolean(), bind: func(b *Broker) any { return &b.ControlledShutdown },
			doc: "Hand over leadership before shutting down."},
		{name: "log.level", def: "info", rule: words("debug", "info", "warn", "error"), bind: func(b *Broker) any { return &b.LogLevel }, own: true,
			doc: "Minimum severity of log messages."},
		{name: "log.format", def: "text", rule: words("text", "json"), bind: func(b *Broker) any { return &b.LogFormat }, own: true,
			doc: "Format of log messages."},
	}
}

// keysNet lists sockets, their bounds, and TLS.
func keysNet() []key {
	return []key{
		{name: "listeners", def: "PLAINTEXT://127.0.0.1:9092", rule: someOf(),
			doc: "Kafka listeners, as NAME://host:port. The default is reachable only from this machine."},
		{name: "advertised.listeners", def: "", rule: listOf(), doc: "Addresses advertised to clients. Default: listeners."},
		{name: "listener.security.protocol.map", def: "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL", rule: listOf(),
			doc: "Security protocol of each listener name: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL."},
		{name: "socket.request.max.bytes", def: "104857600", rule: int32s(1), bind: func(b *Broker) any { return &b.SocketRequestMaxBytes },
			doc: "Largest request in bytes; a larger one closes its connection."},
		{name: "queued.max.request.bytes", def: "268435456", rule: longs(-1), bind: func(b *Broker) any { return &b.QueuedMaxRequestBytes },
			doc: "Memory limit for requests across all connections; -1 (Kafka's default) for none. Fetches and inter-broker requests have a separate budget of the same size."},
		{name: "max.connections", def: "2147483647", rule: int32s(0), bind: func(b *Broker) any { return &b.MaxConnections },
			doc: "Maximum connections to this node."},
		{name: "max.connections.per.ip", def: "2147483647", rule: int32s(0), bind: func(b *Broker) any { return &b.MaxConnectionsPerIP },
			doc: "Maximum connections from one IP address."},
		{name: "connections.max.idle.ms", def: "600000", rule: longs(1), bind: func(b *Broker) any { return &b.ConnectionsMaxIdleMs },
			doc: "Idle time after which a connection is closed."},
		{name: "http.listener", def: "127.0.0.1:9644", rule: text(), bind: func(b *Broker) any { return &b.HTTPListener }, own: true,
			doc: "host:port of the HTTP admin API; empty: none."},
		{name: "http.token.file", def: "", rule: text(), bind: func(b *Broker) any { return &b.HTTPTokenFile }, own: true,
			doc: "File with the bearer token for the HTTP API (except /healthz and /readyz) and for joining a cluster: one line of at least 16 characters, not world-readable, the same on all nodes. If unset, the API is unauthenticated."},
		{name: "http.read.token.file", def: "", rule: text(), bind: func(b *Broker) any { return &b.HTTPReadTokenFile }, own: true,
			doc: "File with a read-only token for metrics, status, events and vault listings. It cannot export records or metadata backups. Requires http.token.file, and must be the same on all nodes."},
		{name: "http.ssl.keystore.location", def: "", rule: text(), bind: func(b *Broker) any { return &b.HTTPSSLKeystoreLocation }, own: true,
			doc: "PEM certificate chain that enables TLS for the HTTP API. Includes the private key unless http.ssl.key.location is set. Set it on all nodes or none."},
		{name: "http.ssl.key.location", def: "", rule: text(), bind: func(b *Broker) any { return &b.HTTPSSLKeyLocation }, own: true,
			doc: "PEM file with the private key of http.ssl.keystore.location."},
		{name: "http.ssl.truststore.location", def: "", rule: text(), bind: func(b *Broker) any { return &b.HTTPSSLTruststoreLocation }, own: true,
			doc: "PEM file of CAs trusted when joining through another node's HTTP API. Default: the system's."},
		{name: "controller.listener.names", rule: listOf(), doc: "KRaft controller listeners in a Kafka broker's file. They are not opened."},
	}
}

// keysFetch lists the bounds of fetches.
func keysFetch() []key {
	return []key{
		{name: "fetch.max.bytes", def: "57671680", rule: int32s(1024), bind: func(b *Broker) any { return &b.FetchMaxBytes },
			doc: "Maximum record bytes in a fetch response."},
		{name: "max.incremental.fetch.session.cache.slots", def: "1000", rule: int32s(0), bind: func(b *Broker) any { return &b.FetchSessionCacheSlots },
			doc: "Maximum incremental fetch sessions (KIP-227)."},
	}
}
