// Package report groups what a mirror reports to its operator: readiness, verification, advice and previews. Nothing
// here changes a partition.
//
// It may import: mirror/eventlog, mirror/host, mirror/mirrorconfig, mirror/peer, mirror/status,
// mirror/follow/inherit, mirror/follow/metasync, mirror/follow/topicconfig, mirror/role/route, mirror/tokafka/logcopy.
package report
