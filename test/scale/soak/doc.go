// Package soak runs a standby of Apache Kafka for a long time, under mixed traffic and frequent
// operations, and checks that its memory, goroutines, descriptors and stored data level off.
// Run it with make soak.
package soak
