package preview

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

// EndsPrimary reports whether a failback selects every topic that is writable here. The cluster then has no
// applications of its own, which could need rights that the source lacks.
func EndsPrimary(image *meta.Image, rec *meta.MirrorRecord, p *status.Preview, only []string) bool {
	f, err := mirrorconfig.NewFilter(rec)
	if err != nil || len(p.Partitions) == 0 {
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

// rightsNotes says what a failback does to this cluster's grants and users, if it has any.
func rightsNotes(env *host.Env, rec *meta.MirrorRecord, p *status.Preview, only []string) []note.Note {
	image := env.Node.Image()
	isClients := func(e *meta.Scram) bool { return !env.Config.AuthenticatesAs(e.ID.User) }
	hasRights := image.ACLs().Len() > 0 || slices.ContainsFunc(slices.Collect(image.Scrams()), isClients)
	switch {
	case !hasRights || len(p.Partitions) == 0:
		return nil
	case EndsPrimary(image, rec, p, only):
		return note.Warning.Of("rights").For("Grants and SCRAM users that the source does not have are removed here, " +
			"and so are passwords that it has changed.")
	}
	return note.Warning.Of("rights").For("Other topics stay writable here, so this cluster keeps its grants and SCRAM users. " +
		"Repeat here what has been revoked at the source since the failover.")
}
