package returnplan

import (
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
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
)

// People's changes since the failover that a copy of the records does not give Kafka. A plan carries them only with
// meta.CarryChanges, which is the default.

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
	blockOldACLs = Blocker(string(outcome.OldACLs), "Rights that were taken away here would stay at Kafka, because they are "+
		"outside the mirror's ACL filter. Add --accept %s, or first make the same change there to", outcome.OldACLs)
	noteDeletesFirst = Warning("collision", "Their names collide with new topics, "+
		"so these are deleted before the copy, and an abort does not bring them back")
	noteCollides = Blocker("rejected", "Kafka cannot create a topic whose name differs from another only in '.' and '_'. "+
		"Leave out --no-carry, so that the return deletes there")
)

// changes are those that a plan carries, and that later steps depend on.
type changes struct {
	// offsets are the group offsets that Kafka is to lose, also with rebuilt topics, sorted.
	offsets []meta.RestoredOffset
	hasACLs bool
	quotas  []Quota
}

// planChanges plans the deletion of topics, groups and offsets, and the removal of ACLs. room has the bytes that each
// node can still save.
func planChanges(p *Planning, room map[types.BrokerID]int64) changes {
	if p.Facts.Early {
		return changes{}
	}
	d := p.Draft
	planDeletedTopics(p)
	planned := changes{offsets: planDeletedGroups(p), hasACLs: planChangedACLs(p), quotas: planChangedQuotas(p)}
	if p.Facts.Changes.IsIncomplete && !p.carries(meta.CarryChanges) {
		p.leave("%s", "more changes than could be recorded")
	}
	planChangedUsers(p)
	reportExcludedACLs(p)
	checkSaving(p, room)
	var withTails []string
	for _, t := range p.Topics {
		if t.tailPrecedesDeletion {
			withTails = append(withTails, t.Name)
		}
	}
	d.Notes.AddFor(noteTailPrecedes, withTails...)
	d.Notes.AddFor(findings.ChangesStay, p.left...)
	d.Return.Notes = append(d.Return.Notes, noteTailPrecedes.Naming(withTails...)...)
	return planned
}

// cannotCompare reports whether there is a failure. That blocks only a plan that carries the changes.
func cannotCompare(p *Planning, failure *Failure) bool {
	switch {
	case failure == nil:
		return false
	case p.carries(meta.CarryChanges):
		p.Draft.Notes.Add(Blocker("changes-unknown", "Cannot compare the changes since the failover with Kafka: %s.", failure.Text))
	default:
		p.leave("%s", "those that could not be compared with Kafka")
	}
	return true
}

// checkSaving keeps the saving of deleted records from filling a disk of the cluster that serves the clients.
func checkSaving(p *Planning, room map[types.BrokerID]int64) {
	d := p.Draft
	ends := slices.DeleteFunc(planrecord.ToSave(d.Return), func(end planrecord.Position) bool {
		return !d.way().IsKafkaReadable && p.Facts.Copying(end.Topic) != nil
	})
	if len(ends) == 0 {
		return
	}
	if needed := p.Facts.Changes.SaversNeeded; p.Facts.Nodes < needed {
		d.Notes.Add(Blocker("nodes-down", "%d of this cluster's nodes must save what is deleted at Kafka. Start them.", needed))
	}
	size := Ask(p.Draft, p.Facts.Known.DeletedSizes, DeletedSizeQuestion{Ends: ends})
	brokers := slices.Sorted(maps.Keys(room))
	full := slices.IndexFunc(brokers, func(broker types.BrokerID) bool { return size.Bytes > room[broker] })
	switch {
	case len(size.Tiered) > 0:
		d.Notes.Add(Blocker("vault-full", "The records to delete at Kafka are first saved here, and those in tiered storage "+
			"may not fit. Delete them at Kafka yourself: %s.", phrase.Names(size.Tiered)))
	case size.Failure != nil:
		d.Notes.Add(Warning("deleted-size", "The records to delete at Kafka are first saved here, "+
			"and their size is unknown: %s. Check that the nodes have room for them.", size.Failure.Text))
	case full >= 0:
		d.Notes.Add(Blocker("vault-full", "Saving the records to delete at Kafka takes up to %s on a node, and broker %d "+
			"has room for %s. Make room, or delete those topics and records at Kafka yourself.",
			phrase.Bytes(size.Bytes), brokers[full], phrase.Bytes(room[brokers[full]])))
	}
}

func planDeletedTopics(p *Planning) {
	d, found := p.Draft, p.Facts.Changes
	names := slices.Concat(planrecord.DeletedNames(found.Topics.Items), found.Hidden)
	if cannotCompare(p, found.Topics.Failure) || len(names) == 0 {
		return
	}
	colliding := planrecord.DeletedNames(planrecord.Colliding(found.Topics.Items, d.Return.Topics))
	if !p.carries(meta.CarryChanges) {
		p.leave("the deletion of topic %s", names...)
		d.Notes.AddFor(noteCollides, colliding...)
		return
	}
	for _, name := range names {
		d.Require(name, acl.Read, acl.Delete)
	}
	d.Return.Deletions.Topics = found.Topics.Items
	d.Notes.AddFor(noteDeletesTopics, names...)
	d.Notes.AddFor(noteDeletesFirst, colliding...)
	d.checkOnline(names, "deleted")
	d.Reject(Ask(d, d.Known.Rehearsals, RehearsalQuestion{}).Rejection)
}

func planDeletedGroups(p *Planning) []meta.RestoredOffset {
	d, found, planned := p.Draft, p.Facts.Changes.Groups, &p.Draft.Return.Deletions
	isRebuilt := func(name string) bool {
		return p.TopicDraft(name) != nil && p.TopicDraft(name).Plan.Mode == meta.ModeRebuild
	}
	// The offsets on a predecessor need not be carried if a rebuild deletes it.
	offsets := slices.DeleteFunc(slices.Clone(found.Offsets), func(o meta.RestoredOffset) bool {
		return isRebuilt(o.Topic) && p.TopicDraft(o.Topic).IsRecreated
	})
	if cannotCompare(p, found.Failure) {
		return nil
	}
	if !p.carries(meta.CarryChanges) {
		p.leave("the deletion of group %s or of its offsets",
			planrecord.DeletedGroups(meta.Deletions{Offsets: offsets, Groups: found.Groups})...)
		return nil
	}
	planned.Groups = found.Groups
	for _, o := range offsets {
		if !isRebuilt(o.Topic) {
			planned.Offsets = append(planned.Offsets, o)
		}
		if !planrecord.Has(found.Groups, o.Group) {
			d.Notes.AddFor(noteDeletesOffsets, o.Group+" on "+o.Topic)
		}
	}
	d.Notes.AddFor(noteDeletesGroups, found.Groups...)
	groups := planrecord.DeletedGroups(*planned)
	d.RequireGroups(acl.Delete, groups)
	for _, name := range planrecord.OffsetTopics(planned.Offsets) {
		d.Require(name, acl.Read)
	}
	p.waitForMembers(slices.DeleteFunc(slices.Clone(groups), func(name string) bool {
		return !found.Active[name] || p.moves(name)
	}))
	return offsets
}

// isComparable reports whether changes can be compared with a list of Kafka's. If the user may not read that, they all
// count as different.
func isComparable(p *Planning, failure *Failure) bool {
	return failure.Is(errcode.ClusterAuthorizationFailed) || !cannotCompare(p, failure)
}

// planChangedACLs plans the removals. It reports whether the plan carries a change that meta.CarryACLs would not.
func planChangedACLs(p *Planning) (isCarried bool) {
	security := p.Facts.Security
	failure := security.KafkaACLs.Failure
	if len(p.Facts.Changes.ACLs) == 0 || failure.Is(errcode.SecurityDisabled) || !isComparable(p, failure) {
		return false
	}
	here, atKafka, carries := bindings(security.ACLs), bindings(security.KafkaACLs.Items), p.carries(meta.CarryChanges)
	for _, b := range p.Facts.Changes.ACLs {
		switch {
		case failure == nil && here[b] == atKafka[b], here[b] && p.carries(meta.CarryACLs):
			continue
		case !carries && here[b]:
			p.leave("the new ACL %s", b.String())
		case !carries:
			p.leave("the removal of the ACL %s", b.String())
		case !here[b]:
			p.Draft.Return.Deletions.ACLs = append(p.Draft.Return.Deletions.ACLs, b)
			p.Draft.Notes.AddFor(noteRemovesACLs, b.String())
		}
		isCarried = carries
	}
	return isCarried
}

// reportExcludedACLs names the ACLs that were changed here outside the mirror's filter, which no plan carries. A change that
// has taken a right away blocks the plan until Kafka has it too, or the operator accepts that.
func reportExcludedACLs(p *Planning) {
	security := p.Facts.Security
	if security.KafkaACLs.Failure.Is(errcode.SecurityDisabled) {
		return
	}
	here, atKafka := bindings(security.ACLs), bindings(security.KafkaACLs.Items)
	isAccepted := p.Request.NoCarry || outcome.Accepted(p.Request.Accept).Has(outcome.OldACLs, "")
	for _, b := range p.Facts.Changes.ExcludedACLs {
		mayDiffer := here[b] != atKafka[b] || security.KafkaACLs.Unread
		isRevocation := here[b] == (b.Permission == acl.Deny)
		switch {
		case !mayDiffer:
		case isRevocation && !isAccepted:
			p.Draft.Notes.AddFor(blockOldACLs, b.String())
		case here[b]:
			p.Draft.Notes.AddFor(findings.ACLsStay, b.String())
		default:
			p.Draft.Notes.AddFor(findings.OldACLsStay, b.String())
		}
	}
}

// planChangedQuotas returns the changed quotas if the plan carries one that meta.CarryQuotas would not.
func planChangedQuotas(p *Planning) (wanted []Quota) {
	changed, listed := p.Facts.Changes.Quotas, p.Facts.Security.KafkaQuotas
	if len(changed) == 0 || !isComparable(p, listed.Failure) {
		return nil
	}
	atKafka := quotaValues(listed.Items)
	for _, q := range changed {
		switch {
		case listed.Failure == nil && q.Value == atKafka[q.QuotaKey], q.Value != "" && p.carries(meta.CarryQuotas):
		case !p.carries(meta.CarryChanges):
			p.leave("the change of the quota %s", q.QuotaKey.String())
		case q.Value == "":
			p.Draft.Notes.AddFor(noteRemovesQuotas, q.QuotaKey.String())
			wanted = changed
		default:
			wanted = changed
		}
	}
	return wanted
}
