// Package storage groups what is kept on a disk or in a bucket: record batches, logs, the vault, the history and the
// archive. Its packages own their formats, and do not speak the Kafka protocol.
//
// It may import: base, config, core, telemetry.
package storage
