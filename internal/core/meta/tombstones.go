package meta

import "tidemark/internal/core/types"

// After a failover or a switchover from Kafka, a partition keeps the tombstones that are written here. They tell which
// of Kafka's keys have been deleted, however long after delete.retention.ms the return comes.
const (
	// LongestStayMs is the time after a failover in which a return's plan relies on those tombstones.
	LongestStayMs types.Millis = 30 * 24 * 3_600_000
	// TombstoneHoldMs is how long they are kept. The extra day covers nodes whose clocks differ.
	TombstoneHoldMs = LongestStayMs + 24*3_600_000
)

// TombstoneHold returns the promotion from whose log end on a partition has kept all tombstones, or nil if there
// is none that is younger than limit. A hold that has ended does not begin again.
func (i *Image) TombstoneHold(rec *PartitionRecord, now, limit types.Millis) *PromotionRecord {
	made := rec.LastPromotion()
	if made == nil || !made.KeepsTombstones || now-made.At >= limit {
		return nil
	}
	if rec.TombstonesReleased != 0 && rec.TombstonesReleased == made.At {
		return nil
	}
	if rec.Mirror == nil || rec.Mirror.StartID != made.StartID { // a failback was begun and abandoned
		return nil
	}
	mirror, exists := i.Mirror(made.Mirror)
	if !exists || mirror.Record.CreatedAt > made.At { // it has been deleted
		return nil
	}
	if mirror.Record.SwitchedOver == made.StartID && !made.KeepsAfterSwitchover {
		return nil
	}
	return made
}
