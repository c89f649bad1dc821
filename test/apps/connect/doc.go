// Package connect takes a distributed Kafka Connect worker through a failover and a return, with a
// Debezium source on PostgreSQL and a file sink. Run it with `make connect`.
package connect
