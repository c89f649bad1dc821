package planning

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// planRestoredGroups gives the groups of restored topics their offsets of the chosen time.
func (p *restorePlanner) planRestoredGroups(
	ctx context.Context, groups []status.RestoredGroup, present kafkastate.Groups,
) error {
	p.to.Offsets = localstate.PastOffsets(p.ret, p.query.Prefix, groups)
	p.keepUnmirroredGroups(present)
	var later []string
	p.to.Offsets, later = present.WithLaterGroups(p.ret)
	p.draft.Notes.AddFor(findings.LaterGroups, later...)
	return p.checkGroups(ctx, present)
}

// keepUnmirroredGroups plans the groups outside the mirror's filter, of which the history knows nothing. They keep their
// offsets as far as the restored topic has the records that they have read, like such groups in a return.
func (p *restorePlanner) keepUnmirroredGroups(present kafkastate.Groups) {
	recorded := p.to.Offsets
	for _, o := range present.On(p.topics) {
		t, at := p.ret.Topic(o.Topic), p.view.Topics[o.Topic]
		_, hasHistory := slices.BinarySearchFunc(recorded, o, planrecord.CompareOffsets)
		if hasHistory || p.filter.Group(o.Group) || at == nil || int(o.Partition) >= len(t.Partitions) {
			continue
		}
		o.Offset = outcome.KeptOffset(o.Offset, p.sharedWith(*t, int(o.Partition), at.ID), t.Partitions[o.Partition].Trim)
		if group.PortableMetadata(o.Metadata) != o.Metadata { // it may list records that the restore removes
			o.Metadata = ""
			p.draft.Notes.AddFor(returnplan.NoteMetadataCleared, o.Group)
		}
		if o.Offset != o.Before && !planrecord.Has(present.Share, o.Group) {
			o.Metadata = "" // it describes the later position
		}
		p.to.Offsets = append(p.to.Offsets, o)
		p.draft.Notes.AddFor(note.Warning.Of("unmirrored-groups").Says("These groups are outside the mirror's --groups, "+
			"so they keep their offsets, or move back to the first record that changes"), o.Group)
	}
	slices.SortFunc(p.to.Offsets, planrecord.CompareOffsets)
}

// checkGroups notes the groups' present offsets, and checks that new ones can be committed.
func (p *restorePlanner) checkGroups(ctx context.Context, present kafkastate.Groups) error {
	for i, o := range p.to.Offsets {
		if now, ok := present.Offsets[o.Group].Offsets[planrecord.PartitionOf(o)]; ok {
			p.to.Offsets[i].Before = now.Offset
		}
	}
	p.ret.OldOffsets = present.On(p.topics)
	p.draft.Notes.AddFor(note.Blocker.Of("running-groups").Says("Stop the consumers of these groups at the source, "+
		"or wait for their sessions to time out"), present.Running(p.to.Offsets)...)
	groups, shares := planrecord.GroupsOf(p.to.Offsets), planrecord.ShareGroupsOf(p.to.Offsets)
	served, err := p.servesShares(ctx, shares)
	p.draft.CheckGroupTypes(planrecord.Groups{Names: groups, Shares: shares, AtKafka: present.All, SharesAtKafka: present.Share}, served)
	if served && p.query.Prefix != "" { // any other group keeps its settings at the source
		var settings returnplan.GroupSettings
		settings, err = p.groupSettings(ctx, tasks.ShareConfigsOf(p.image, shares, p.query.Prefix))
		p.draft.SetGroupSettings(settings, shares)
	}
	return cmp.Or(err, p.requireGroups(ctx, groups))
}

// planOffsets plans a restore of group offsets alone.
func (p *restorePlanner) planOffsets(ctx context.Context) error {
	at, past, err := p.history.OffsetsAt(ctx, p.rec.Name, p.query.At, p.query.Archive)
	if err != nil {
		return err
	}
	p.to.At = at
	ids := map[string]types.TopicID{}
	for _, group := range p.query.Groups {
		before := len(p.to.Offsets)
		for _, o := range past[group] {
			if len(p.query.Topics) == 0 || slices.Contains(p.query.Topics, o.Topic) {
				p.to.Offsets = append(p.to.Offsets, meta.RestoredOffset{Group: group, Topic: o.Topic, Partition: o.Partition, Before: types.NoOffset, Offset: o.Offset, Metadata: o.Metadata})
				p.topics, ids[o.Topic] = append(p.topics, o.Topic), o.TopicID
			}
		}
		if len(p.to.Offsets) == before {
			return fmt.Errorf("%w: the history has no offsets of group %q on the selected topics at %s", mirrorconfig.ErrSpec, group, status.TimeText(at))
		}
	}
	slices.SortFunc(p.to.Offsets, planrecord.CompareOffsets)
	p.topics = slices.Compact(slices.Sorted(slices.Values(p.topics)))
	if unread := slices.DeleteFunc(slices.Clone(p.query.Topics), func(t string) bool { return slices.Contains(p.topics, t) }); len(unread) > 0 {
		return fmt.Errorf("%w: the groups had no offsets on %s at %s", mirrorconfig.ErrSpec, phrase.Names(unread), status.TimeText(at))
	}
	err = p.require(ctx, acl.Read)
	if err != nil || p.draft.IsBlocked() {
		return err
	}
	before, err := kafkastate.Read(ctx, p.kafka, kafkastate.Scope{Topics: p.topics, Groups: func(name string) bool {
		return planrecord.Has(p.query.Groups, name)
	}})
	if err != nil {
		return p.blockIfRejected(err)
	}
	if err := p.fitOffsets(ctx, before.Topics, ids); err != nil {
		return err
	}
	present := before.Groups
	for _, group := range p.query.Groups {
		if len(p.query.Topics) == 0 && len(present.Offsets[group].Offsets) > len(past[group]) {
			p.draft.Notes.AddFor(note.Warning.Of("offsets-kept").Says(
				"These groups keep their present offsets on the partitions for which the history has none"), group)
		}
	}
	if err := p.checkGroups(ctx, present); err != nil {
		return err
	}
	splits, err := p.planRewinds(ctx, present)
	p.compared = p.draft.Difference(before.State, p.to.Offsets, outcome.Facts{Splits: splits})
	return err
}

// fitOffsets checks that the offsets still mean the same records at the source. One that is out
// of range would let auto.offset.reset skip records.
// ids are those that the topics had at the source, where the history has them.
func (p *restorePlanner) fitOffsets(ctx context.Context, spans map[string]outcome.Topic, ids map[string]types.TopicID) error {
	var others []string
	for _, name := range slices.Sorted(maps.Keys(spans)) {
		if id := ids[name]; !id.IsZero() {
			if id != spans[name].ID {
				others = append(others, name)
			}
			continue
		}
		past, _, err := p.pastTopics(ctx, status.TimeText(p.to.At), []string{name})
		switch {
		case err != nil && !isInvalid(err):
			return err
		case err != nil || len(past.Topics) != 1:
			p.draft.Notes.AddFor(note.Warning.Of("topic-unknown").Says("Cannot tell whether the source has recreated these topics, "+
				"because they have no history at that time"), name)
		case !localstate.IsSameTopic(p.image, past.Topics[0].TopicID, spans[name].ID):
			others = append(others, name)
		}
	}
	for i, o := range p.to.Offsets {
		switch span := spans[o.Topic]; {
		case int(o.Partition) >= len(span.Ends) || o.Offset > span.Ends[o.Partition]:
			others = append(others, o.Topic)
		case o.Offset < span.Starts[o.Partition]:
			p.to.Offsets[i] = planrecord.MovedTo(o, span.Starts[o.Partition])
			p.draft.Notes.AddFor(note.Loss.Of("offsets-expired").Says(
				"The source has deleted records that were unread then, so these start at the log start. "+
					"To read them, restore the topic"), fmt.Sprintf("%s on %s", o.Group, planrecord.PartitionOf(o)))
		}
	}
	p.draft.Notes.AddFor(note.Blocker.Of("other-log").Says("The source has deleted, recreated or truncated these topics "+
		"since, so the offsets would mean other records. Restore the topics with --replace, "+
		"or choose the others with --topic"), slices.Compact(planrecord.Sorted(others))...)
	return nil
}

// warnOfRestoredMetadata names the groups whose metadata a restore does not bring back.
func (p *restorePlanner) warnOfRestoredMetadata(groups []status.RestoredGroup) {
	for _, g := range groups {
		for _, o := range g.Offsets {
			key := meta.RestoredOffset{Group: p.query.Prefix + g.Of, Topic: control.CopyName(p.query.Prefix, o.Topic),
				Partition: o.Partition}
			i, found := slices.BinarySearchFunc(p.to.Offsets, key, planrecord.CompareOffsets)
			if !found || group.PortableMetadata(o.Metadata) == o.Metadata {
				continue
			}
			if p.ret.Topic(key.Topic).Renumber || p.to.Offsets[i].Metadata != o.Metadata {
				p.draft.Notes.AddFor(returnplan.NoteMetadataCleared, key.Group)
				break
			}
		}
	}
}

// requireGroups adds a blocker for each group whose offsets the user may not commit.
func (p *restorePlanner) requireGroups(ctx context.Context, groups []string) error {
	return p.decide(ctx, func(d *returnplan.Draft) { d.RequireGroups(acl.Read, groups) })
}
