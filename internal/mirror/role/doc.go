// Package role groups the operations that change which cluster is the primary, and those that fence a source or move
// its clients. The return to Apache Kafka is in mirror/tokafka.
//
// It may import: mirror/eventlog, mirror/host, mirror/mirrorconfig, mirror/peer, mirror/status, mirror/follow/copier,
// mirror/follow/groupsync, mirror/txn, mirror/tokafka/kafkaadmin.
package role
