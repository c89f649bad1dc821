package writeback

import "tidemark/internal/core/meta"

// PlaceRenumbered is Place for a renumbered topic. earlier is the aborted return that the survey was made with, or nil.
func PlaceRenumbered(
	t *meta.ReturnTopic, s Survey, earlier *meta.ReturnTopic, partition int,
) (p meta.ReturnPartition, recopy bool) {
	if t.Recreates() {
		return Place(t.Mode, s)
	}
	p, recopy = Place(meta.ModeAppend, s) // it needs no padding, so Kafka keeps its older records
	if s.Renumbered {
		first := earlier.Partitions[partition]
		p.Begin, p.Verified, p.Map = first.Begin, first.Begin, first.Map
		if first.Trim > 0 {
			p.Map = meta.OffsetMap{{From: first.Trim}}
		}
		p.Goal = s.End + p.Map.Shift()
	}
	return p, recopy || s.Start > s.Mirrored
}
