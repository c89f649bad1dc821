package planning

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/txnhistory"
)

// IsOutdated reports whether a plan that was begun with some metadata has missed a change that no amendment follows. Those are
// the end of a tombstone hold, and the first purges of Kafka Streams, without which the purged records would wait for a review.
func IsOutdated(before, now *meta.Image) bool {
	for t := range now.TopicsByName() {
		for p := range now.PartitionsOf(t.ID) {
			earlier, _ := before.Partition(t.ID, p.ID.Number)
			if earlier == nil || p.Record == nil {
				continue
			}
			wasPurged := earlier.DeletedBelow != p.Record.DeletedBelow && txnhistory.IsRepartition(t.Record.Name)
			if wasPurged || earlier.TombstonesReleased != p.Record.TombstonesReleased {
				return true
			}
		}
	}
	return false
}
