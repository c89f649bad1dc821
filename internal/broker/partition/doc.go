// Package partition owns the replicas on a node. A Partition applies the decisions of
// core/replica and core/timeline to one log. A Set creates and deletes partitions as
// the metadata changes, and runs their retention, flushing, compaction and ISR checks
// when the node calls for them.
//
// Each partition belongs to a shard, an event loop that runs its writes one at a time.
// Reads go straight to the log. A failed assertion takes only that partition offline.
// A starting node may defer the logs that were not written recently; see backlog.
//
// Tests that need a running node are in package broker.
package partition
