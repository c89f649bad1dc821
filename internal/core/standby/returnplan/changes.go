package returnplan

import (
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
)

// People's changes since the failover that a copy of the records does not give Kafka. A plan carries them only with
// meta.CarryChanges, which a preview recommends.

var (
	noteDeletesTopics = note.Outcome.Of(returnapi.Deletes + "topics").
				Says("It saves in the vault and DELETES at Kafka these topics, which were deleted here")
	noteDeletesGroups = note.Outcome.Of(returnapi.Deletes + "groups").
				Says("It DELETES at Kafka these groups, which were deleted here")
	noteDeletesOffsets = note.Outcome.Of(returnapi.Deletes + "offsets").
				Says("It DELETES at Kafka the offsets that were deleted here of")
	noteRemovesACLs = note.Outcome.Of(returnapi.Deletes + "acls").
			Says("It REMOVES at Kafka these ACLs, which were removed here")
	noteRemovesQuotas = note.Outcome.Of(returnapi.Deletes + "quotas").
				Says("It REMOVES at Kafka these quotas, which were removed here")
	noteChangesLeft = warning(returnapi.ChangesLeft, "Without --carry changes, Kafka does NOT get these changes that were made here")
)

// planChanges plans the deletion of topics, groups and offsets, and the removal of ACLs and quotas. room has the bytes
// that each node can still save. It returns the group offsets that Kafka is to lose, also with rebuilt topics, sorted.
func planChanges(p *planning, room map[types.BrokerID]int64) (deletedOffsets []meta.RestoredOffset) {
	if p.facts.Early {
		return nil
	}
	d := p.draft
	planDeletedTopics(p)
	deletedOffsets = planDeletedGroups(p)
	planChangedACLs(p)
	planChangedQuotas(p)
	if p.facts.Changes.IsIncomplete && !p.carries(meta.CarryChanges) {
		p.leave("more changes than could be recorded")
	}
	checkSaving(p, room)
	if p.facts.Mirror.Want == meta.WantStopped { // the return ends the recording of changes
		d.Notes.AddFor(warning("staged", "Afterwards, ACLs, quotas, groups and topics that you change or delete here are not "+
			"carried to Kafka, and the mirror can bring them back. Make such changes on both clusters until you have returned"),
			p.facts.Unselected...)
	}
	var withTails []string
	for _, t := range p.topics {
		if t.tailPrecedesDeletion {
			withTails = append(withTails, t.Name)
		}
	}
	d.Notes.AddFor(noteTailPrecedes, withTails...)
	d.Notes.AddFor(noteChangesLeft, p.left...)
	d.Return.Notes = append(d.Return.Notes, noteTailPrecedes.Naming(withTails...)...)
	d.Return.Notes = append(d.Return.Notes, noteChangesLeft.Naming(p.left...)...)
	return deletedOffsets
}

// cannotCompare reports whether there is a failure. That blocks only a plan that carries the changes.
func cannotCompare(p *planning, failure *Failure) bool {
	switch {
	case failure == nil:
		return false
	case p.carries(meta.CarryChanges):
		p.draft.Notes.Add(blocker("changes-unknown", "Cannot compare the changes since the failover with Kafka: %s.", failure.Text))
	default:
		p.leave("those that could not be compared with Kafka")
	}
	return true
}

// checkSaving keeps the saving of deleted records from filling a disk of the cluster that serves the clients.
func checkSaving(p *planning, room map[types.BrokerID]int64) {
	d := p.draft
	ends := planrecord.ToSave(d.Return)
	if len(ends) == 0 {
		return
	}
	if needed := p.facts.Changes.SaversNeeded; p.facts.Nodes < needed {
		d.Notes.Add(blocker("nodes-down", "%d of this cluster's nodes must save what is deleted at Kafka. Start them.", needed))
	}
	size, _ := ask(p, p.facts.Known.DeletedSizes, DeletedSizeQuestion{Ends: ends})
	brokers := slices.Sorted(maps.Keys(room))
	full := slices.IndexFunc(brokers, func(broker types.BrokerID) bool { return size.Bytes > room[broker] })
	switch {
	case len(size.Tiered) > 0:
		d.Notes.Add(blocker("vault-full", "The records to delete at Kafka are first saved here, and those in tiered storage "+
			"may not fit. Delete them at Kafka yourself: %s.", phrase.Names(size.Tiered)))
	case size.Failure != nil:
		d.Notes.Add(warning("deleted-size", "The records to delete at Kafka are first saved here, "+
			"and their size is unknown: %s. Check that the nodes have room for them.", size.Failure.Text))
	case full >= 0:
		d.Notes.Add(blocker("vault-full", "Saving the records to delete at Kafka takes up to %s on a node, and broker %d "+
			"has room for %s. Make room, or delete those topics and records at Kafka yourself.",
			phrase.Bytes(size.Bytes), brokers[full], phrase.Bytes(room[brokers[full]])))
	}
}

func planDeletedTopics(p *planning) {
	d, changes := p.draft, p.facts.Changes
	names := slices.Concat(planrecord.DeletedNames(changes.Topics.Items), changes.Hidden)
	if cannotCompare(p, changes.Topics.Failure) || len(names) == 0 {
		return
	}
	if !p.carries(meta.CarryChanges) {
		for _, name := range names {
			p.leave("the deletion of topic " + name)
		}
		return
	}
	for _, name := range names {
		d.Require(name, acl.Read, acl.Delete)
	}
	d.Return.Deletions.Topics = changes.Topics.Items
	d.Notes.AddFor(noteDeletesTopics, names...)
	d.Notes.AddFor(blocker("offline-replicas", "Start Kafka's brokers first, because replicas of these partitions "+
		"are offline and their topics cannot be deleted safely"), d.offlineReplicas(names)...)
	deletion, _ := ask(p, p.facts.Known.Rehearsals, RehearsalQuestion{})
	d.Reject(deletion.Rejection)
}

func planDeletedGroups(p *planning) (offsets []meta.RestoredOffset) {
	var question DeletedGroupQuestion
	for _, t := range p.topics {
		if t.isRecreatedHere() && t.plan.Mode != meta.ModeRebuild {
			question.Recreated = append(question.Recreated, t.Name)
		}
	}
	if !p.facts.Changes.HasDeletedOffsets && len(question.Recreated) == 0 {
		return nil
	}
	found, _ := ask(p, p.facts.Known.DeletedGroups, question)
	if cannotCompare(p, found.Failure) {
		return nil
	}
	if !p.carries(meta.CarryChanges) {
		for _, name := range planrecord.DeletedGroups(meta.Deletions{Offsets: found.Offsets, Groups: found.Groups}) {
			p.leave("the deletion of group " + name + " or of its offsets")
		}
		return nil
	}
	d, planned := p.draft, &p.draft.Return.Deletions
	planned.Groups = found.Groups
	for _, o := range found.Offsets {
		if t := p.topic(o.Topic); t == nil || t.plan.Mode != meta.ModeRebuild { // a rebuild deletes it with the topic
			planned.Offsets = append(planned.Offsets, o)
		}
		if !planrecord.Has(found.Groups, o.Group) {
			d.Notes.AddFor(noteDeletesOffsets, o.Group+" on "+o.Topic)
		}
	}
	d.Notes.AddFor(noteDeletesGroups, found.Groups...)
	groups := planrecord.DeletedGroups(*planned)
	p.requireGroups(acl.Delete, groups)
	p.waitForMembers(slices.DeleteFunc(slices.Clone(groups), func(name string) bool {
		return !planrecord.Has(found.Active, name) || p.moves(name)
	}))
	return found.Offsets
}

// isComparable reports whether changes can be compared with a list of Kafka's. If the user may not read that, they all
// count as different.
func isComparable(p *planning, failure *Failure) bool {
	return failure.Is(errcode.ClusterAuthorizationFailed) || !cannotCompare(p, failure)
}

// changedACLs returns the ACLs that were added or removed here and not at Kafka, apart from those that meta.CarryACLs adds.
func changedACLs(p *planning) (added, removed []acl.Binding) {
	security := p.facts.Security
	failure := security.KafkaACLs.Failure
	if failure != nil && !failure.Is(errcode.ClusterAuthorizationFailed) {
		return nil, nil
	}
	here, atKafka := bindings(security.ACLs), bindings(security.KafkaACLs.Items)
	for _, b := range p.facts.Changes.ACLs {
		switch {
		case failure == nil && here[b] == atKafka[b]:
		case !here[b]:
			removed = append(removed, b)
		case !p.carries(meta.CarryACLs):
			added = append(added, b)
		}
	}
	return added, removed
}

func planChangedACLs(p *planning) {
	failure := p.facts.Security.KafkaACLs.Failure
	if len(p.facts.Changes.ACLs) == 0 || failure.Is(errcode.SecurityDisabled) || !isComparable(p, failure) {
		return
	}
	added, removed := changedACLs(p)
	if p.carries(meta.CarryChanges) {
		p.draft.Return.Deletions.ACLs = removed
		for _, b := range removed {
			p.draft.Notes.AddFor(noteRemovesACLs, b.String())
		}
		return
	}
	for _, b := range added {
		p.leave("the new ACL " + b.String())
	}
	for _, b := range removed {
		p.leave("the removal of the ACL " + b.String())
	}
}

// changedQuotas returns the quotas that were changed here and not at Kafka, apart from those that meta.CarryQuotas sets.
func changedQuotas(p *planning) []Quota {
	listed := p.facts.Security.KafkaQuotas
	if listed.Failure != nil && !listed.Failure.Is(errcode.ClusterAuthorizationFailed) {
		return nil
	}
	atKafka := quotaValues(listed.Items)
	return slices.DeleteFunc(slices.Clone(p.facts.Changes.Quotas), func(q Quota) bool {
		return listed.Failure == nil && q.Value == atKafka[q.QuotaKey] || q.Value != "" && p.carries(meta.CarryQuotas)
	})
}

func planChangedQuotas(p *planning) {
	if len(p.facts.Changes.Quotas) == 0 || !isComparable(p, p.facts.Security.KafkaQuotas.Failure) {
		return
	}
	for _, q := range changedQuotas(p) {
		if !p.carries(meta.CarryChanges) {
			p.leave("the change of the quota " + q.QuotaKey.String())
		} else if q.Value == "" {
			p.draft.Notes.AddFor(noteRemovesQuotas, q.QuotaKey.String())
		}
	}
}
