package writeback

import (
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
)

// Divergence searches for the offset up to which Kafka has the records that were mirrored from it. The mirrored log
// takes the part of a follower, and Kafka's leader says where its epochs end.
type Divergence struct {
	// Mirrored ends where the logs may still agree. That is the divergence once Done is set.
	Mirrored replica.Log
	// Epoch is that of the record before that end, about which Kafka must be asked next.
	Epoch types.LeaderEpoch
	Done  bool
}

// SearchDivergence takes the local log up to its promotion, and the last mirrored epoch. The log may have lost that
// epoch to retention since.
func SearchDivergence(mirrored replica.Log, last types.LeaderEpoch) Divergence {
	return Divergence{Mirrored: mirrored, Epoch: last, Done: last < 0}
}

// Apply takes Kafka's response for Epoch. A response without an epoch proves nothing, and ends the search.
func (d *Divergence) Apply(kafka replica.EpochEnd) {
	d.Done = true
	switch {
	case kafka.Epoch < 0:
	case kafka.Epoch >= d.Epoch, d.Mirrored.LogStart >= d.Mirrored.LogEnd:
		d.Mirrored.LogEnd = min(d.Mirrored.LogEnd, kafka.End)
	default:
		d.Mirrored.LogEnd = min(replica.CutPoint(&d.Mirrored, kafka), kafka.End)
		previous, hasRecords := d.Mirrored.LastEpoch()
		d.Epoch = previous
		d.Done = !hasRecords || previous >= kafka.Epoch
	}
}
