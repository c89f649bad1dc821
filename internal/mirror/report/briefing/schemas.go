package briefing

import (
	"slices"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/status"
)

// lostSchemas warns if a failover includes a schema registry's topic. The source may have accepted a registration after
// it was last seen, even if the partition is not known to be behind.
func lostSchemas(st status.Status) []note.Note {
	if !slices.ContainsFunc(st.Partitions, func(p status.PartitionStatus) bool { return p.Topic == writeback.SchemasTopic }) {
		return nil
	}
	return []note.Note{note.Warning.Of("schemas").Says("%s may lack the newest schemas. A registry that starts now can give "+
		"their ids to other schemas, so keep the registry running, or block new registrations.", writeback.SchemasTopic)}
}
