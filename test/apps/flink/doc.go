// Package flink takes Flink jobs with exactly-once sinks, and a Spark query, through failovers, a
// switchover and returns. Run it with `make flink`.
package flink
