// Package mirrors simulates two or three clusters that mirror each other, and optionally the Kafka
// model, while operators fail over, fail back, switch over and run drills. The checkers know
// every batch in every cluster.
package mirrors
