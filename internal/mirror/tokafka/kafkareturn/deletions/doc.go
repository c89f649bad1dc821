// Package deletions finds what has been deleted here since a failover and still exists at Kafka, saves its
// records in the vault, and deletes it there. Every step can be repeated.
package deletions
