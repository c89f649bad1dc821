// Package kafkadir writes a log directory that Apache Kafka 4.4 starts from, and finds out whether Kafka
// has changed one since.
package kafkadir
