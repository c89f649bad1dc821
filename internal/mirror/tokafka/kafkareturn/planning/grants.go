package planning

import (
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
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
	case returnplan.OnTopicPrefix("").Kind:
		on = source.Resources(returnplan.OnTopic("").Kind, names) + " --resource-pattern-type prefixed"
	case returnplan.OnAllTransactional.Kind: // no denial has shown that it is safe, so pasting it must do nothing
		on = source.Resources(returnplan.OnTransactional.Kind, []string{acl.Wildcard})
		return "# " + source.WildcardCaveat + "; otherwise: " + user.GrantCommand(operations, on)
	}
	return user.GrantCommand(operations, on)
}

// grants returns the commands for the missing permissions, and the findings with the steps that remove the blockers.
// proves says what the optional permissions let the preview do. required are other commands for Kafka's administrator.
func (r *reader) grants(
	missing returnplan.Permissions, found []note.Note, proves string, required ...string,
) (commands []string, all []note.Note) {
	user := r.kafka.Config()
	needed := grantCommands(missing.Needed, user, "")
	required = append(grantCommands(missing.OfMirror, r.mirror.Config(), ""), required...)
	commands = slices.Concat(needed, required, missing.Commands,
		grantCommands(missing.Helpful, user, "  # optional: faster transactions and compacted topics"),
		grantCommands(missing.Proving, user, "  # optional: lets the preview "+proves))
	if note.Has(found, returnapi.Denied) && !r.hasAdmin {
		found = append(found, note.Fix.Of(returnapi.UseAdmin).
			Asks("Preview again with the client properties of a Kafka user who may write. The mirror's user should only read."))
		needed = nil
	}
	if fixes := slices.Concat(needed, required); len(fixes) > 0 {
		found = append(found, note.Fix.Of("grants").
			Asks("Have a Kafka administrator run these commands, and preview again.", fixes...))
	}
	return commands, found
}
