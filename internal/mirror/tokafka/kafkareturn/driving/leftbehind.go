package driving

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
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

// remainingTopics returns the topics that a later return has to take, for which the stay continues.
func (d *returnDriver) remainingTopics() (ids []types.TopicID) {
	image := d.Env.Node.Image()
	if d.Ret.Following == nil || !image.IsStaying(d.Mirror) {
		return nil
	}
	writable, _, _ := localstate.Returnable(image, d.Mirror) // the plan has parsed the same filter
	for _, name := range writable {
		if t, _ := image.TopicByName(name); d.Ret.Topic(name) == nil && !sourceloss.WasKeptTopic(image, d.Mirror, name) {
			ids = append(ids, t.ID)
		}
	}
	return ids
}
