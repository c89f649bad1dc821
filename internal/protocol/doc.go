// Package protocol groups Kafka's wire protocol: frames, connections, authentication, and the client that a mirror
// uses. Request handlers belong in broker/api.
//
// It may import: base, config, core/errcode, core/types, storage/batch, storage/vfs, telemetry.
package protocol
