// Package kafkamodel models a Kafka cluster with one topic as the source of a mirror. It has its own
// replication, elections, retention and compaction, and remembers every batch it ever wrote so
// that checkers can trace a mirrored batch to its origin.
package kafkamodel
