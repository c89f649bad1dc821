package preview

import (
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/timeline"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

// IsOfFormerPrimary reports whether a failback makes a former primary the standby of its successor. A rollback, a return
// and the takeover of an unrelated topic happen on a standby, whose own users and grants the source never had.
func IsOfFormerPrimary(p *status.Preview, r status.PreviewRequest) bool {
	isRelated := func(pp status.PartitionPlan) bool {
		if pp.Relation == core.RelationEmpty {
			return pp.Refused == "" && pp.IsRelated
		}
		return pp.Refused == "" && pp.Relation != timeline.NoCommon.String()
	}
	return !r.Rollback && slices.ContainsFunc(p.Partitions, isRelated)
}

// EndsPrimary reports whether a failback selects every topic that is writable here. The cluster then has no
// applications of its own, which could need rights that the source lacks.
func EndsPrimary(image *meta.Image, rec *meta.MirrorRecord, only []string) bool {
	f, err := mirrorconfig.NewFilter(rec)
	if err != nil {
		return false
	}
	for t := range image.TopicsByName() {
		name := t.Record.Name
		first, _ := image.Partition(t.ID, 0)
		isServed := t.Record.IsProduction() && !f.IsPlatforms(name) && first != nil && first.Writable
		if isServed && (!f.Topic(name) || !host.Selects(only, name)) {
			return false
		}
	}
	return true
}

// FindingRights is the code of the warning about the rights that a failback removes or leaves in force.
const FindingRights = "rights"

// rightsNotes says what a failback does to this cluster's grants and users, if it has any.
func rightsNotes(env *host.Env, rec *meta.MirrorRecord, p *status.Preview, r status.PreviewRequest) []note.Note {
	image := env.Node.Image()
	isClients := func(e *meta.Scram) bool { return !env.Config.AuthenticatesAs(e.ID.User) }
	hasRights := image.ACLs().Len() > 0 || slices.ContainsFunc(slices.Collect(image.Scrams()), isClients)
	switch {
	case !hasRights || !IsOfFormerPrimary(p, r):
		return nil
	case EndsPrimary(image, rec, r.Topics):
		return note.Warning.Of(FindingRights).For("ACLs, quotas and SCRAM users that the source does not have are removed here, " +
			"and so are passwords that it has changed.")
	}
	return note.Warning.Of(FindingRights).For("Other topics stay writable here, so this cluster keeps its SCRAM users, " +
		"and each grant that does not name a topic of this failback. " +
		"Repeat here what has been revoked at the source since the failover.")
}
