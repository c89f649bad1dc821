package returnplan

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnway"
)

// Draft is a plan in the making, with its findings. Its methods are the steps that returns and restores share.
// A restore has only the facts about this cluster's nodes and about Kafka.
type Draft struct {
	*Facts
	Return      *meta.Return
	Notes       note.List
	Permissions Permissions
	// Open is a slice of questions of one kind. Unless it is nil, the draft rests on guesses.
	Open any
	// transacts is set if the copy needs transactional ids.
	transacts bool
}

func (d *Draft) way() returnway.Way { return returnway.Of(d.Return) }

func isBlocker(n note.Note) bool { return n.Severity == note.Blocker }

// IsBlocked reports whether there is a blocker so far.
func (d *Draft) IsBlocked() bool { return slices.ContainsFunc(d.Notes, isBlocker) }

// Ranked returns the blockers and the other findings.
func (d *Draft) Ranked() (blockers, others []note.Note) {
	all := d.Notes.Gathered()
	blockers = slices.DeleteFunc(slices.Clone(all), func(n note.Note) bool { return !isBlocker(n) })
	return blockers, slices.DeleteFunc(all, isBlocker)
}

// Reject blocks the plan if there is a failure.
func (d *Draft) Reject(f *Failure) {
	if f == nil {
		return
	}
	var remedy string
	if f.Is(errcode.InvalidTopic) {
		remedy = ". If the name collides with another topic, delete that one at Kafka, or select the other topics with --topic."
	}
	d.Notes.Add(Blocker(d.blockerCode("rejected", f), "Kafka rejects the plan: %s%s", f.Text, remedy))
}

// newPartitionsMax is how many partitions one request can create. Kafka's controller accepts 10,000
// metadata records for it, which include the topic's own and one for each config.
const newPartitionsMax = 9900

// CheckNewPartitions blocks a topic that Kafka would not create or grow. Kafka cannot validate
// that while the old topic exists, and a rebuild would have deleted it by then.
func (d *Draft) CheckNewPartitions(t *meta.ReturnTopic) {
	added, at := len(t.Partitions), d.Kafka.Topics[t.Name]
	if at != nil && !planrecord.Recreates(t.Mode) {
		added -= at.Partitions
	}
	if added <= newPartitionsMax || d.Kafka.IsTidemark {
		return
	}
	remedy := "Create or grow these topics there in steps first"
	switch {
	case t.Past != nil:
		remedy = "Restore a copy here, without --to-source, of"
	case t.Mode == meta.ModeRebuild:
		remedy = "Choose --append for"
	}
	d.Notes.AddFor(Blocker("many-partitions", "Kafka cannot create more than %d partitions of a topic at once. %s",
		newPartitionsMax, remedy), t.Name)
}

// CheckAPIs blocks a finished plan that needs something which Kafka does not offer.
func (d *Draft) CheckAPIs() {
	question := APIQuestion{Plan: *d.Return, Transacts: d.transacts, MovesGroups: len(d.Groups.Names) > 0}
	missing := Ask(d, d.Known.MissingAPIs, question)
	for _, purpose := range slices.Sorted(maps.Keys(missing)) {
		d.Notes.AddFor(Blocker("missing-api", "The plan has to %s, but Kafka does not offer", purpose), missing[purpose]...)
	}
	for _, t := range d.Return.Topics {
		if at := d.Kafka.Topics[t.Name]; at != nil && at.ID.IsZero() {
			d.Notes.AddFor(Blocker("no-topic-ids", "Writing needs topic ids (Kafka 2.8), "+
				"without which a recreated topic goes unnoticed. Kafka has none for"), t.Name)
		}
	}
}

// replaced returns the planned topics that are deleted at Kafka and created again.
func (d *Draft) replaced() []meta.ReturnTopic {
	return slices.DeleteFunc(slices.Clone(d.Return.Topics), func(t meta.ReturnTopic) bool {
		return !t.Recreates() || d.Kafka.Topics[t.Name] == nil
	})
}

// checkOnline blocks while one of a topic's replicas is offline, because Kafka may not finish its deletion.
func (d *Draft) checkOnline(topics []string, verb string) {
	for _, name := range topics {
		d.Notes.AddFor(Blocker("offline-replicas", "Start Kafka's brokers first, because replicas of these partitions "+
			"are offline and their topics cannot be %s safely", verb), d.Kafka.Access[name].Offline...)
	}
}

// CheckReplacement blocks unless Kafka would delete the topics that are replaced, and create them again.
func (d *Draft) CheckReplacement() {
	replaced := d.replaced()
	d.checkOnline(planrecord.NamesOf(replaced), "replaced")
	if len(replaced) == 0 || d.IsBlocked() { // the settings may be incomplete
		return
	}
	r := Ask(d, d.Known.Rehearsals, RehearsalQuestion{Topics: planrecord.ToRehearse(replaced, d.Return.Accepted)})
	d.Reject(r.Rejection)
	if r.Blocker != "" {
		d.Notes.Add(Blocker("rehearsal", "%s", r.Blocker))
	}
	d.Notes.AddFor(findings.Unrehearsed, r.Denied...)
	d.Permissions.Commands = append(d.Permissions.Commands, r.Grants...)
}

// WarnOfHiddenGroups names the groups that may lose their positions unseen when topics are replaced.
func (d *Draft) WarnOfHiddenGroups(before State) {
	replaced := d.replaced()
	if len(replaced) == 0 {
		return
	}
	var unstarted []string
	for _, t := range replaced {
		unstarted = append(unstarted, before.Unstarted[t.Name]...)
	}
	d.Notes.AddFor(noteUnstarted, slices.Compact(planrecord.Sorted(unstarted))...)
	d.Notes.AddFor(Loss("hidden-groups", "%s", d.Lacks(acl.Describe,
		"these groups. If they read the deleted topics, they lose their positions")), before.Denied...)
	if d.Kafka.Denied.Has(acl.Describe) {
		d.Notes.Add(Loss("hidden-groups", "%s", d.Lacks(acl.Describe,
			"the cluster. Groups that it cannot see lose their positions on the deleted topics.")))
	}
}

// Difference computes what the plan changes at Kafka, including the step that finishes a restore,
// and blocks on each harm that has not been accepted. commits are the offsets that the plan sets.
func (d *Draft) Difference(before outcome.State, commits []meta.RestoredOffset, facts outcome.Facts) *outcome.Difference {
	before.GroupSettings = map[meta.GroupKey]string{}
	for _, s := range d.Return.GroupSettings {
		before.GroupSettings[s.GroupKey] = s.Before
	}
	after := outcome.Finished(outcome.After(before, d.Return, commits), d.Return)
	difference := outcome.Diff(before, outcome.WithoutRemovedACLs(after, d.Return), facts)
	blocking := map[outcome.Harm][]outcome.Change{}
	for _, c := range difference.Unaccepted(d.Return.Accepted) {
		blocking[c.Harm] = append(blocking[c.Harm], c)
	}
	for _, harm := range slices.Sorted(maps.Keys(blocking)) {
		d.Notes.Add(Blocker(string(harm), "%s", describeHarm(harm, blocking[harm])))
	}
	return &difference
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
	isOneTopic := !slices.ContainsFunc(changes, func(c outcome.Change) bool { return c.Topic != changes[0].Topic })
	lines, name := outcome.Summary(changes), harm.On(changes[0].Topic)
	text := lines[0]
	if len(lines) > 1 {
		text += fmt.Sprintf(" (and %s of this kind)", phrase.Count(len(lines)-1, "more change"))
	}
	if !isOneTopic || changes[0].Topic == "" {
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
