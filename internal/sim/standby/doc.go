// Package standby simulates one node that mirrors the Kafka model. The partition (broker.Inline), the
// copier (mirror.Stepper), the log and the vault are production code. What a node does off its
// shards is reimplemented here: calls to the source, metadata transactions, timers, start and stop.
package standby
