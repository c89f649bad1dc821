// Package truncation is the standby's part in truncating the files of a stopped Kafka. It says how far each replica
// agrees with the mirrored records, saves the tails on a majority of its own replicas, and records which brokers
// are done. A return then finds those tails in the vault instead of at Kafka.
package truncation
