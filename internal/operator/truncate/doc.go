// Package truncate removes the unmirrored tails from the log directories of a stopped Kafka broker.
//
// It finds each replica's point as a follower would, with the standby as the leader of a log that ends at the
// failover, and compares the last common batch. It changes no file until the standby has saved all tails. Each
// request covers hundreds of replicas, and only the tails are read, unless the cleaner may have relied on one.
package truncate
