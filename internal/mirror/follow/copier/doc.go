// Package copier copies partitions from the source. A Copier steps one partition's core/mirror
// state machine on the partition's shard, where it applies log effects at once. Lookups,
// fetches, metadata transactions and backoff run outside the shard and return as events.
//
// Fetched batches are passed as an argument from fetcher.answer through Copier.step to
// Copier.append, and are not used after the step returns. Their memory is bounded for each
// source broker. A partition that fails leaves its fetch session and backs off alone.
package copier
