// Package primary compares three nodes with three Kafka brokers as a primary. Run it with `make bench B=primary`.
package primary
