// Package stoppedkafka reads and truncates the log directories of an Apache Kafka broker that is not running.
//
// It removes batches and leaves what is derived from them to Kafka. When Kafka loads a log, it drops the leader
// epochs and the producer snapshots beyond the log end. It rebuilds the last segment's indexes and the producer state
// after a crash, and after a clean stop if that segment has no offset index. Every step of a truncation therefore
// leaves a prefix of the log that Kafka can load.
package stoppedkafka
