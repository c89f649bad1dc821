package driving

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

var noteNewTopics = note.Plain("Kafka does NOT get these topics, which became writable here during the return. " +
	"Repeat the command to return them")

// recordLeftBehind stores the topics, groups and removed ACLs that Kafka lacks at the cutover. The operator has chosen to
// keep topics here if the request names only some.
func (d *returnDriver) recordLeftBehind(r *meta.Return, groups []string) {
	left := slices.Concat(findings.GroupsStay.Naming(groups...), d.revokedACLs())
	isStaged := slices.ContainsFunc(r.Findings, func(f meta.ReturnFinding) bool { return f.Code == findings.Unselected.Code })
	if !isStaged {
		image := d.Env.Node.Image()
		added, skipped, _ := localstate.Returnable(image, d.Mirror) // the plan has parsed the same filter
		added = slices.DeleteFunc(added, func(name string) bool {
			return r.Topic(name) != nil || sourceloss.WasKeptTopic(image, d.Mirror, name)
		})
		skipped, _ = localstate.SplitForeign(image, d.Mirror, skipped)
		left = slices.Concat(left, findings.TopicsStay.Naming(skipped...), noteNewTopics.Naming(added...))
	}
	if len(left) > 0 {
		findings.Record(r, findings.LeftBehind, left...)
	}
}
