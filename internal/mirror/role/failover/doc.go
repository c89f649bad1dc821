// Package failover makes mirrored partitions writable, at their log ends or at a
// transaction-consistent point, without needing the source. Service coordinates the cluster,
// Promoter promotes what one node leads, and Watcher reports later writes to the old source.
package failover
