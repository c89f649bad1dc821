// Package broker assembles one node. It owns startup and shutdown, the listeners, the
// dispatch of metadata images and the schedule of background tasks. Every goroutine
// has an owner that stops it and waits for it.
//
// The node's state belongs to its subpackages:
//
//   - logdir: the log directories
//   - metadata: the image, commits and the registration
//   - partition: the replicas and their event loops
//   - admin: requests that change the metadata
//
// Replication decisions are made in internal/core, and package api speaks the protocol.
//
// The tests here run whole nodes on in-memory file systems and an in-memory store.
// Those with real clients are in test/e2e.
//
// It may import: base, config, core, metastore, mirror, protocol, storage, telemetry.
package broker
