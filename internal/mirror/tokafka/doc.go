// Package tokafka groups the code that writes records to an unmodified Apache Kafka: the return after a failover, and
// the restore at the source.
//
// It may import: mirror/host, mirror/mirrorconfig, mirror/peer, mirror/status, mirror/follow/topicconfig,
// mirror/follow/inherit, mirror/follow/expiry, mirror/follow/keptcopies, mirror/report/briefing,
// mirror/report/situation, mirror/role/aclfence, mirror/role/sizefence, mirror/role/sourcefence,
// mirror/role/cutovercopy, mirror/txn/opentxns, mirror/exposure.
package tokafka
