// Package planning previews returns and restores, and builds their plans. It changes nothing at Kafka.
package planning
