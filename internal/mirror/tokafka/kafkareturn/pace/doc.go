// Package pace measures the way to Kafka, and chooses filler records where they are faster.
package pace
