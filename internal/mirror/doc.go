// Package mirror runs a node's mirrors: it carries out what core/mirror decides.
//
// Mirrors keeps the running mirrors in line with the metadata. It creates, alters, pauses,
// deletes and reports on them, and delegates everything else to subpackages, which own their
// state. wiring.go connects the services of a node, and run.go the parts of one mirror.
// The groups follow, txn, report, role and tokafka hold the services, and the other subpackages what they share.
//
// Mirroring and failover only read from the source. A switchover changes a Tidemark source: it
// fences its partitions, has it abort their open transactions, and can make it a mirror of
// this cluster. Only a return, a restore at the source and a fence write to Apache Kafka.
//
// A log is changed only on its partition's shard. A partition's state is its metadata record
// and its log; what is held in memory is rebuilt after a restart.
//
// Tests of whole mirrors are in test/e2e and internal/sim.
//
// It may import: base, broker/clients, broker/coordinator, broker/health, broker/ids, broker/partition/hosted,
// broker/repair, config, core, metastore, protocol/gap, protocol/source, protocol/wire, storage, telemetry.
package mirror
