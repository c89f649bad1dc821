package returnplan

import (
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
)

// positions plans what becomes of the offsets that groups have at Kafka.
type positions struct {
	p     *Planning
	state State
	// deleted are the offsets that were deleted here, sorted.
	deleted []meta.RestoredOffset
	// placed maps the offsets that aborted returns may have left, without their metadata, to their local positions.
	placed map[meta.RestoredOffset]types.Offset
	// before has the offsets that the difference starts from, in the numbering of the plan.
	before map[outcome.Position]types.Offset
}

func newPositions(p *Planning, state State, deleted []meta.RestoredOffset) *positions {
	all := &positions{p: p, state: state, deleted: deleted, placed: earlierPlacements(p), before: map[outcome.Position]types.Offset{}}
	for _, o := range state.Offsets {
		if !all.drops(o) {
			all.before[outcome.PositionOf(o)] = o.Offset
		}
	}
	return all
}

func bare(o meta.RestoredOffset) meta.RestoredOffset {
	return meta.RestoredOffset{Group: o.Group, Topic: o.Topic, Partition: o.Partition, Offset: o.Offset}
}

// earlierPlacements returns the group offsets that aborted returns may have left in Kafka's present topics.
func earlierPlacements(p *Planning) map[meta.RestoredOffset]types.Offset {
	placed, last := map[meta.RestoredOffset]types.Offset{}, p.Facts.Mirror.Last
	add := func(t *meta.ReturnTopic) {
		for _, o := range t.Placed {
			placed[meta.RestoredOffset{Group: o.Group, Topic: t.Name, Partition: o.Partition, Offset: o.Kafka}] = o.Local
		}
	}
	unprepared := map[string]bool{} // rebuilds that were aborted before their copy, and have committed local positions
	for _, t := range p.Topics {
		if t.Earlier != nil {
			add(t.Earlier)
		}
		was := last.Topic(t.Name)
		if was == nil || last.Prepared || was.ID != t.ID || was.Promotions != t.Promotions {
			continue
		}
		unprepared[t.Name] = was.Mode == meta.ModeRebuild
		if was.KafkaID == t.Plan.KafkaID {
			add(was)
		}
	}
	if last == nil {
		return placed
	}
	for _, o := range last.OldOffsets {
		t := p.TopicDraft(o.Topic)
		if !unprepared[o.Topic] || int(o.Partition) >= len(t.Surveys) {
			continue
		}
		recreated := last.Topic(o.Topic).KafkaID != t.Plan.KafkaID
		if recreated || t.Surveys[o.Partition].KafkaEnd == 0 {
			placed[bare(o)] = o.Offset
		}
	}
	return placed
}

// drops reports whether one of Kafka's offsets must not be kept.
func (all *positions) drops(o meta.RestoredOffset) bool {
	_, deleted := slices.BinarySearchFunc(all.deleted, o, planrecord.CompareOffsets)
	t := all.p.TopicDraft(o.Topic)
	return deleted || t.Plan.Mode == meta.ModeRebuild && t.IsRecreated
}

// plan records the offsets that the return overwrites, and those that Kafka deletes
// with rebuilt topics. It returns those of the latter that the return can give back.
func (all *positions) plan() (kept []meta.RestoredOffset) {
	p := all.p
	kept, corrected := all.recoverLost()
	overwritten := slices.Clone(corrected)
	var rebuilt []meta.RestoredOffset
	for _, o := range all.state.Offsets {
		if t := p.TopicDraft(o.Topic); t.Plan.Recreates() && t.At != nil {
			rebuilt = append(rebuilt, o)
			continue
		}
		overwritten = append(overwritten, o)
		if all.keepPlacement(o) {
			corrected = append(corrected, o)
		}
	}
	kept = append(kept, all.keepInRebuilt(rebuilt)...)
	slices.SortFunc(kept, planrecord.CompareOffsets)
	slices.SortFunc(corrected, planrecord.CompareOffsets)
	affected := slices.Compact(planrecord.Sorted(slices.Concat(planrecord.GroupsOf(kept), planrecord.GroupsOf(corrected))))
	p.waitForMembers(slices.DeleteFunc(affected, func(name string) bool { return !all.staysActive(name) }))
	p.Draft.Return.OldOffsets = slices.SortedFunc(slices.Values(slices.Concat(kept, overwritten)), planrecord.CompareOffsets)
	p.Draft.Notes.AddFor(Warning("offsets-corrected", "After the copy, the return corrects offsets at Kafka that do not fit "+
		"it. Until then, do not start these groups"), planrecord.GroupsOf(corrected)...)
	p.Draft.RequireGroups(acl.Read, planrecord.GroupsOf(corrected))
	return kept
}

// staysActive reports whether a group has members at Kafka that the cutover does not deal with.
func (all *positions) staysActive(name string) bool {
	return all.state.Active[name] && !all.p.moves(name)
}

// keepInRebuilt returns the values that offsets get in rebuilt topics, where other records replace the tail.
func (all *positions) keepInRebuilt(offsets []meta.RestoredOffset) (kept []meta.RestoredOffset) {
	p := all.p
	denied := p.Draft.deniedGroups(acl.Read, planrecord.GroupsOf(offsets))
	for _, o := range offsets {
		t := p.TopicDraft(o.Topic)
		if int(o.Partition) >= len(t.Surveys) || all.drops(o) {
			continue
		}
		s := t.Surveys[o.Partition]
		sameBelow := s.SameBelow()
		to := outcome.KeptOffset(o.Offset, sameBelow, s.Start)
		if local, known := all.placed[bare(o)]; known {
			all.before[outcome.PositionOf(o)] = local
			to = outcome.KeptOffset(local, s.End, s.Start)
		}
		waived := outcome.Accepted(p.Request.Accept).Has(outcome.GroupPosition, o.Topic)
		if slices.Contains(denied, o.Group) || waived && all.staysActive(o.Group) {
			continue
		}
		moved := planrecord.MovedTo(o, to)
		if t.Plan.Renumber || sameBelow < s.KafkaEnd {
			moved.Metadata = group.PortableMetadata(o.Metadata)
		}
		if moved.Metadata != o.Metadata && !p.moves(o.Group) {
			p.Draft.Notes.AddFor(NoteMetadataCleared, o.Group)
		}
		kept = append(kept, moved)
	}
	return kept
}

// keepPlacement stores what is known of an offset in a topic that Kafka keeps.
// It reports whether the offset may need a correction that the cutover does not make.
func (all *positions) keepPlacement(o meta.RestoredOffset) bool {
	t := all.p.TopicDraft(o.Topic)
	isKept := !t.Plan.Recreates() && int(o.Partition) < len(t.Surveys) && !all.drops(o)
	if !isKept || t.Copying != nil { // the first plan has placed it
		return false
	}
	s := t.Surveys[o.Partition]
	local, known := all.placed[bare(o)]
	losesTail := meta.RemovesTail(t.Plan.Mode) && s.SameBelow() < s.KafkaEnd || len(t.Partitions[o.Partition].Tails) > 0
	isShareOfTail := planrecord.IsShareStart(o) && losesTail
	switch { // a forced abort or an older release's stores no positions
	case known:
	case meta.RemovesTail(t.Plan.Mode) && o.Offset > s.SameBelow(): // other records take the place of those that it has read
		local = s.SameBelow()
	case o.Offset <= s.KafkaEnd && isShareOfTail: // setting it makes Kafka forget the acknowledgements above it
		local = o.Offset
	case o.Offset <= s.KafkaEnd:
		return false
	case t.Plan.Series != "" || len(s.Map) > 0: // the offset may be in either numbering
		local = s.Shared()
	case t.WasMirrored: // no rebuild has happened, so Kafka has lost what the group has read
		local = min(o.Offset, max(s.Mirrored, s.Shared()))
	default:
		local = o.Offset
	}
	if HasTail(s) { // the group has not read the tail
		local = min(local, s.Shared())
	}
	t.Plan.Placed = append(t.Plan.Placed, meta.PlacedOffset{Group: o.Group, Partition: o.Partition, Kafka: o.Offset, Local: local})
	mayChange := isShareOfTail || t.Plan.Renumber || t.Plan.Partitions[o.Partition].Map.Position(local) != o.Offset
	return mayChange && !all.p.moves(o.Group)
}

// recoverLost plans the offsets that an aborted rebuild has not given back, with their local positions. It returns those in
// topics that are rebuilt again, and those that it has placed in the others.
func (all *positions) recoverLost() (kept, placed []meta.RestoredOffset) {
	p, last := all.p, all.p.Facts.Mirror.Last
	if !p.Facts.followsAbort() {
		return nil, nil
	}
	for _, o := range last.OldOffsets {
		was, t := last.Topic(o.Topic), p.TopicDraft(o.Topic)
		_, isAtKafka := slices.BinarySearchFunc(all.state.Offsets, o, planrecord.CompareOffsets)
		switch {
		case was == nil, was.Mode != meta.ModeRebuild && !planrecord.IsLost(was, o), isAtKafka, p.moves(o.Group):
		case t == nil:
			all.blockUnselected(o)
		case was.ID != t.ID || was.Promotions != t.Promotions || int(o.Partition) >= len(t.Surveys) || all.drops(o):
		case t.Plan.Recreates() && t.At != nil:
			kept = append(kept, planrecord.MovedTo(o, max(o.Offset, t.Surveys[o.Partition].Start)))
		default:
			o = planrecord.MovedTo(o, max(o.Offset, t.Surveys[o.Partition].Start))
			at := meta.PlacedOffset{Group: o.Group, Partition: o.Partition, Kafka: types.NoOffset, Local: o.Offset}
			t.Plan.Placed, placed = append(t.Plan.Placed, at), append(placed, o)
		}
	}
	return kept, placed
}

// blockUnselected blocks a plan that would replace the only record of an offset, because it leaves out that topic.
func (all *positions) blockUnselected(o meta.RestoredOffset) {
	p, last := all.p, all.p.Facts.Mirror.Last
	mayBeLost := (last.Force || !last.Prepared) && slices.Contains(p.Facts.Unselected, o.Topic)
	if mayBeLost && !outcome.Accepted(p.Request.Accept).Has(outcome.GroupPosition, o.Topic) {
		p.Draft.Notes.AddFor(Blocker(string(outcome.GroupPosition), "An aborted rebuild may have left groups without their offsets at "+
			"Kafka, which only this return can give back. Add --accept %s, or also return", outcome.GroupPosition), o.Topic)
	}
}
