package planning

import (
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// grantCommands returns the commands for each kind of resource and set of operations, each followed by a comment.
func grantCommands(g returnplan.Grants, user *source.Config, comment string) (lines []string) {
	names := map[[2]string][]string{}
	for on, operations := range g {
		key := [2]string{on.Kind, strings.Join(operations, " --operation ")}
		names[key] = append(names[key], on.Name)
	}
	for _, key := range slices.SortedFunc(maps.Keys(names), func(a, b [2]string) int { return slices.Compare(b[:], a[:]) }) {
		for list := range slices.Chunk(slices.Sorted(slices.Values(names[key])), source.NamesPerGrant) {
			lines = append(lines, grantCommand(user, key[1], key[0], list)+comment)
		}
	}
	return lines
}

func grantCommand(user *source.Config, operations, kind string, names []string) string {
	on := source.Resources(kind, names)
	switch kind {
	case returnplan.OnCluster.Kind:
		on = source.ClusterResource
	case returnplan.OnTransactional.Kind:
		on += " --resource-pattern-type prefixed"
	case returnplan.OnAllTransactional.Kind: // no denial has shown that it is safe, so pasting it must do nothing
		on = source.Resources(returnplan.OnTransactional.Kind, []string{acl.Wildcard})
		return "# " + source.WildcardCaveat + "; otherwise: " + user.GrantCommand(operations, on)
	}
	return user.GrantCommand(operations, on)
}

// fixes returns the steps that remove the blockers: the needed grants, and other commands for Kafka's administrator.
// The mirror's user is meant to read only, so the remedy for its missing permissions is another user.
func (r *reader) fixes(found []note.Note, needed, others []string) (steps []note.Note) {
	if note.Has(found, returnapi.Denied) && maps.Equal(r.ret.ClientConfig, r.mirrorConfig) {
		steps = append(steps, note.Fix.Of(returnapi.UseAdmin).
			Asks("Preview again with the client properties of a Kafka user who may write. The mirror's user should only read."))
		needed = nil
	}
	if commands := slices.Concat(needed, others); len(commands) > 0 {
		steps = append(steps, note.Fix.Of("grants").Asks("Have a Kafka administrator run these commands, and preview again.", commands...))
	}
	return steps
}

// withGrants adds the commands for the missing permissions to a return's preview.
func (r *reader) withGrants(shown status.ReturnPlan, missing returnplan.Permissions) (status.ReturnPlan, error) {
	mirror, err := source.NewConfig(r.ret.Bootstrap, r.mirrorConfig)
	if err != nil {
		return shown, err
	}
	user := r.kafka.Config()
	needed, ofMirror := grantCommands(missing.Needed, user, ""), grantCommands(missing.OfMirror, mirror, "")
	shown.Grants = slices.Concat(needed, ofMirror, missing.Commands,
		grantCommands(missing.Helpful, user, "  # optional: faster transactions and compacted topics"),
		grantCommands(missing.Proving, user, "  # optional: lets the preview check transactions"))
	shown.Findings = append(shown.Findings, r.fixes(shown.Findings, needed, ofMirror)...)
	return shown, nil
}
