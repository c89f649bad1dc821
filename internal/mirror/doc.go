// Package mirror runs a node's mirrors: it carries out what core/mirror decides.
//
// Mirrors keeps the running mirrors in line with the metadata. It creates, alters, pauses,
// deletes and reports on them, and delegates everything else to subpackages, which own their
// state. wiring.go connects the services of a node, and run.go the parts of one mirror.
// docs/internals/architecture.md lists the subpackages in import order.
//
// Mirroring and failover only read from the source. A switchover changes a Tidemark source: it
// fences its partitions, has it abort their open transactions, and can make it a mirror of
// this cluster. Only a return and a switchover's ACL fence write to Apache Kafka.
//
// A log is changed only on its partition's shard. A partition's state is its metadata record
// and its log; what is held in memory is rebuilt after a restart.
//
// Tests of whole mirrors are in test/e2e and internal/sim.
package mirror
