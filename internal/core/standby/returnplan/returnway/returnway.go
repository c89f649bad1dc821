// Package returnway says what the way of a return means for the code that both ways share.
package returnway

import "tidemark/internal/core/meta"

// Way describes how a return's records get to Kafka.
type Way struct {
	// KeepsBatches is set if Kafka gets the producers' own batches, so that their ids and the local logs stay valid.
	KeepsBatches bool
	// Produces is set if the standby writes the records as Kafka's client.
	Produces bool
	// Truncates is set if the return can remove Kafka's tail from a topic that stays.
	Truncates bool
	// IsKafkaReadable is set if Kafka serves the topics during the copy.
	IsKafkaReadable bool
	// SuspendsRetention is set if the topics lose no records to retention during the copy.
	SuspendsRetention bool
}

// Of returns the way of a return.
func Of(r *meta.Return) Way {
	if r.Guest {
		return Way{KeepsBatches: true, Truncates: true}
	}
	return Way{Produces: true, IsKafkaReadable: true, SuspendsRetention: true}
}
