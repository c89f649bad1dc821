// Package logcopy compares one local partition with its counterpart in Apache Kafka, and extends
// Kafka's log through the Produce API so that every record lands on a chosen offset.
//
// It stores nothing. After a crash or an unknown outcome, a Copy reads back what Kafka holds,
// verifies it, and continues from there.
package logcopy
