// Package pace measures the way to Kafka, chooses filler records where they are faster, and notices
// when a copy falls behind the applications.
package pace
