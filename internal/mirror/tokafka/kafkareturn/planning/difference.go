package planning

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
)

// difference computes what the plan changes at Kafka, including the step that finishes a restore,
// and blocks on each harm that has not been accepted. commits are the offsets that the plan sets.
func (p *planner) difference(before kafkastate.Snapshot, commits []meta.RestoredOffset, facts outcome.Facts) *outcome.Difference {
	before.GroupSettings = map[meta.GroupKey]string{}
	for _, s := range p.ret.GroupSettings {
		before.GroupSettings[s.GroupKey] = s.Before
	}
	after := outcome.Finished(outcome.After(before.State, p.ret, commits), p.ret)
	after = outcome.WithoutRemovedACLs(after, p.ret)
	facts.Ms, facts.Endless = p.duration.ms, p.duration.endless
	d := outcome.Diff(before.State, after, facts)
	blocking := map[outcome.Harm][]outcome.Change{}
	for _, c := range d.Unaccepted(p.ret.Accepted) {
		blocking[c.Harm] = append(blocking[c.Harm], c)
	}
	for _, harm := range slices.Sorted(maps.Keys(blocking)) {
		p.notes.Add(blocker(string(harm), "%s", describeHarm(harm, blocking[harm])))
	}
	if deleted := planrecord.NamesOf(p.deleted(p.ret.Topics)); len(deleted) > 0 {
		p.notes.AddFor(noteUnstarted, before.Groups.UnstartedOn(deleted)...)
		p.notes.AddFor(loss("hidden-groups", "%s", p.lacks(acl.Describe,
			"these groups. If they read the deleted topics, they lose their positions")), before.Groups.Denied...)
		if !p.cluster.Allows(int8(acl.Describe)) {
			p.notes.Add(loss("hidden-groups", "%s", p.lacks(acl.Describe,
				"the cluster. Groups that it cannot see lose their positions on the deleted topics.")))
		}
	}
	return &d
}

var harmRemedies = map[outcome.Harm]string{
	outcome.OlderRecords:   "Keep Kafka's topic instead, with --prefix in a restore or --append in a return",
	outcome.StandbyRecords: "Make room in the vault with `tidemark vault purge` or vault.max.bytes, or restore under a --prefix",
	outcome.ErasedRecords:  "Delete those records afterwards if they must stay erased",
	outcome.UnreadRecords:  "Let the groups catch up first",
	outcome.GroupPosition:  "Grant the user Read on the groups and stop their consumers, or reset them afterwards",
	outcome.NewReaders:     "Deny them the new name first",
	outcome.Lockout:        "Grant those permissions at Kafka first, or leave the ACLs out with mirror.acl.exclude",

	outcome.UnrecordedChanges: "Make the other changes at Kafka afterwards",
	outcome.SplitApplication:  "Replace all of the application's topics in one restore",
}

// describeHarm states the changes of one kind of harm, and the option that accepts them.
func describeHarm(harm outcome.Harm, changes []outcome.Change) string {
	var topics []string
	for _, c := range changes {
		topics = append(topics, c.Topic)
	}
	topics = slices.Compact(planrecord.Sorted(topics))
	lines, name := outcome.Summary(changes), harm.On(topics[0])
	text := lines[0]
	if len(lines) > 1 {
		text += fmt.Sprintf(" (and %s of this kind)", phrase.Count(len(lines)-1, "more change"))
	}
	if len(topics) > 1 || topics[0] == "" {
		name = string(harm)
	}
	remedy := harmRemedies[harm]
	switch changes[0].Kind {
	case outcome.KindExpire:
		remedy = "Give the topic here the values that it has at Kafka"
	case outcome.KindDeletedStay:
		remedy = "Choose --rebuild"
	}
	return fmt.Sprintf("%s. %s. To proceed anyway, add --accept %s", text, remedy, name)
}

// deleted returns those of the topics that the plan deletes at Kafka.
func (p *planner) deleted(topics []meta.ReturnTopic) []meta.ReturnTopic {
	return slices.DeleteFunc(slices.Clone(topics), func(t meta.ReturnTopic) bool {
		return !t.Recreates() || p.view.Topics[t.Name] == nil
	})
}
