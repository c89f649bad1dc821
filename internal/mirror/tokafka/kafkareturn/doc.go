// Package kafkareturn returns topics to an unmodified Apache Kafka after a failover, and restores earlier
// states there.
//
// This package takes the requests. Package planning makes a plan, which is stored in the mirror's record
// once it is confirmed. On the controller's node, package driving takes it through its phases and gives
// the partition leaders tasks. See docs/internals/return.md.
package kafkareturn
