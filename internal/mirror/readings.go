package mirror

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// isCaughtUp reports whether a partition's status gives the verdict no reason to doubt that it has every record.
func isCaughtUp(p *status.PartitionStatus) bool {
	return p.State == meta.MirrorMirroring && p.Reason == "" && p.LagRecords == 0 && p.Promotion == nil && !p.Kept
}

// readings dates all that a failover takes from this node. ends are those of the caught-up partitions that it leads.
func (r *run) readings(ends map[meta.PartitionID]types.Offset) []verdict.Reading {
	fetched, undated := r.copiers.FetchedAt(ends)
	list := slices.Concat(r.metadata.Readings(), r.groups.Readings(), r.producers.Readings())
	if len(ends) > 0 {
		list = append(list, verdict.Reading{Area: verdict.Data, What: "partitions that have just started", At: fetched})
	}
	if fetched > 0 {
		list = append(list, r.history.Readings(fetched, undated)...)
	}
	return list
}
