package preview

import (
	"context"
	"slices"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/timeline"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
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
	if len(p.KeptRights) == 0 {
		return nil
	}
	return note.Warning.Of(FindingRights).For("Other topics stay writable here, so this cluster keeps its SCRAM users, " +
		"and each grant that does not name a topic of this failback. The source may have revoked these, or changed their passwords: " +
		phrase.Names(p.KeptRights) + ". Repeat that here.")
}

// keptRights names the grants that a partial failback keeps and the source does not list, and the users that it keeps.
// A password that has changed at the source does not show in its list of users.
func keptRights(
	ctx context.Context, env *host.Env, rec *meta.MirrorRecord, p *status.Preview, r status.PreviewRequest,
) (names []string, err error) {
	image := env.Node.Image()
	if !IsOfFormerPrimary(p, r) || EndsPrimary(image, rec, r.Topics) {
		return nil, nil
	}
	for e := range image.Scrams() {
		if control.IsUnfollowed(image, e.Record.Mirror, rec.Name) && !env.Config.AuthenticatesAs(e.ID.User) {
			names = append(names, "user "+e.ID.User)
		}
	}
	s, err := mirrorconfig.SettingsOf(env.Config.Mirror, rec.Settings)
	if err != nil {
		return nil, err
	}
	f, err := mirrorconfig.NewACLFilter(s.ACLInclude, s.ACLExclude)
	if err != nil {
		return nil, err
	}
	taken, atSource := map[string]bool{}, sourceACLs(ctx, env, rec)
	for _, pp := range p.Partitions {
		taken[pp.Topic] = true
	}
	for e := range image.ACLs().All() {
		b := e.Record.Binding()
		namesTaken := b.Resource == acl.Topic && b.Pattern == acl.Literal && taken[b.Name]
		follows := namesTaken || !control.IsUnfollowed(image, e.Record.Mirror, rec.Name)
		if b.Permission == acl.Allow && f.Copies(b) && !follows && !atSource[b] {
			names = append(names, strings.ReplaceAll(b.String(), `"`, "'"))
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// sourceACLs is empty if they cannot be listed, so that no grant counts as confirmed.
func sourceACLs(ctx context.Context, env *host.Env, rec *meta.MirrorRecord) map[acl.Binding]bool {
	client, done, err := env.ClientOf(rec)
	if err != nil {
		return nil
	}
	defer done()
	lister, ok := client.(interface {
		ACLs(context.Context) ([]source.ACL, error)
	})
	if !ok {
		return nil
	}
	listed, err := lister.ACLs(ctx)
	if err != nil {
		return nil
	}
	found := map[acl.Binding]bool{}
	for _, a := range listed {
		found[aclfence.BindingOf(a)] = true
	}
	return found
}
