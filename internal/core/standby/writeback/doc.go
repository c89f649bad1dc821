// Package writeback makes the decisions of a return to Apache Kafka: how each topic is returned,
// which settings change, when two logs agree, and when an abort is possible.
// docs/internals/return.md explains the design.
package writeback
