// Package broker groups the parts of a Kafka broker, which package server assembles. These hold the node's state:
//
//   - logdir: the log directories
//   - metadata: the image, commits and the registration
//   - partition: the replicas and their event loops
//   - admin: requests that change the metadata
//
// Replication decisions are made in internal/core, and package api speaks the protocol.
//
// It may import: base, config, core, metastore, protocol, storage, telemetry.
package broker
