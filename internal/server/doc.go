// Package server assembles one node from the packages of broker and mirror. It owns startup and shutdown, the
// listeners, the dispatch of metadata images and the schedule of background tasks. Every goroutine has an owner that
// stops it and waits for it.
//
// The tests here run whole nodes on in-memory file systems and an in-memory store.
// Those with real clients are in test/e2e.
//
// It may import: base, broker, config, core, metastore, mirror, protocol, storage, telemetry.
package server
