// Package txn groups what keeps transactions whole through a failover or a restore: it follows the source's offset
// commits and transactional ids, and finds consistent points.
//
// It may import: mirror/eventlog, mirror/host, mirror/mirrorconfig, mirror/peer, mirror/status, mirror/follow/copier,
// mirror/follow/groupsync.
package txn
