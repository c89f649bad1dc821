package planning

import "tidemark/internal/core/meta"

// HasReleasedTombstones reports whether a partition has stopped keeping tombstones, on which a plan may rely.
func HasReleasedTombstones(before, now *meta.Image) bool {
	for p := range now.Partitions() {
		earlier, _ := before.Partition(p.ID.Topic, p.ID.Number)
		if earlier != nil && p.Record != nil && earlier.TombstonesReleased != p.Record.TombstonesReleased {
			return true
		}
	}
	return false
}
