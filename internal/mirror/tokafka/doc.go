// Package tokafka writes records to an unmodified Apache Kafka, in the return after a failover and in the restore at the
// source. It takes the requests, and gives each operation its way of copying.
//
// It may import: mirror/host, mirror/mirrorconfig, mirror/peer, mirror/status, mirror/follow/topicconfig,
// mirror/follow/inherit, mirror/follow/expiry, mirror/follow/keptcopies, mirror/report/briefing,
// mirror/report/situation, mirror/role/aclfence, mirror/role/sizefence, mirror/role/sourcefence,
// mirror/role/cutovercopy, mirror/txn/opentxns, mirror/exposure.
package tokafka
