package returnplan

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
)

// Running describes the return that a plan amends. The other facts then cover only the topics that are new or have
// changed, and show Kafka without the settings, ACLs and records that the return has given it.
type Running struct {
	// Topics are those of the stored plan, and Groups has the groups that move with them.
	Topics []meta.ReturnTopic
	Groups planrecord.Groups
}

// Copying returns the plan under which the return in progress is writing a topic, or nil.
func (f *Facts) Copying(name string) *meta.ReturnTopic {
	if f.Running == nil {
		return nil
	}
	return (&meta.Return{Topics: f.Running.Topics}).Topic(name)
}

// returning returns all topics and groups that move to Kafka.
func (f *Facts) returning() (topics []string, groups planrecord.Groups) {
	if f.Running == nil {
		return f.Names(), f.Groups.Groups
	}
	return slices.Compact(planrecord.Sorted(slices.Concat(f.Names(), planrecord.NamesOf(f.Running.Topics)))), f.Running.Groups
}

// amend is decide for a return in progress. It leaves out the estimate, and what the driver checks before its cutover
// anyway: the groups and the clients.
func (p *Planning) amend() {
	all := p.Topics
	for _, t := range all {
		for n, s := range t.Surveys {
			if s.Undecided {
				p.Draft.Notes.AddFor(blockUndecided, t.Partition(n).String())
			}
		}
	}
	planTopics(p)
	p.way.Prepare(p)
	p.Topics = slices.DeleteFunc(slices.Clone(all), func(t *TopicDraft) bool { return t.Copying != nil })
	planReplays(p)
	room := checkSizes(p)
	p.Topics, p.tails = all, nil // the delivery is over, or may be
	if p.Draft.Open != nil {
		return
	}
	changed := planChanges(p, room)
	carried := planSecurity(p, changed)
	checkMirror(p, carried)
	listDifferences(p)
	if p.Draft.Open == nil {
		planOutcome(p, changed.offsets, carried, 0, false)
		p.Draft.CheckAPIs()
	}
}

var blockUndecided = Blocker("undecided", "Kafka has an open transaction or unreplicated records in")

// codeRejectedForNow is that of an amendment's blocker whose cause may be a broker that has just stopped.
const codeRejectedForNow = "rejected-for-now"

// blockerCode returns the code of the blocker for one of Kafka's errors.
func (d *Draft) blockerCode(usual string, f *Failure) string {
	if f.IsRetried && d.Running != nil {
		return codeRejectedForNow
	}
	return usual
}

// passingBlockers are the codes of the blockers that usually end without the operator, such as during a rolling restart.
var passingBlockers = []string{
	blockUndecided.Code, "min-isr", "few-brokers", "offline-replicas", "nodes-down", "changes-unknown", "mirror-login", "wait",
	codeRejectedForNow, codeGuestLeft, blockMissedBrokers.Code,
}

// MayPass reports whether waiting can remove all blockers.
func (d *Draft) MayPass() bool {
	blockers, _ := d.Ranked()
	for _, n := range blockers {
		if !slices.Contains(passingBlockers, n.Code) {
			return false
		}
	}
	return true
}

// isLedByGuest reports whether a guest is copying the topic, so that Kafka cannot serve its records.
func (t *TopicDraft) isLedByGuest() bool {
	return t.Copying != nil && !t.Whole.Draft.way().IsKafkaReadable
}

// spansBeforeCopy returns the offsets of the records that Kafka has of a topic, apart from those of the return.
func (t *TopicDraft) spansBeforeCopy() (starts, ends []types.Offset) {
	for _, s := range t.Surveys[:len(t.Copying.Partitions)] {
		starts, ends = append(starts, s.KafkaStart), append(ends, s.KafkaEnd)
	}
	return starts, ends
}
