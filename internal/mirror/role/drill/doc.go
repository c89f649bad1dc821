// Package drill rehearses a failover on writable forks of mirrored topics and groups while the
// mirror keeps running.
package drill
