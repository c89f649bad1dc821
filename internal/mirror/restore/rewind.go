package restore

import (
	"context"
	"fmt"

	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/history"
)

const groupsAheadText = "A partition was over a minute behind the source, and groups are set back by only a minute. " +
	"Applications that write to that partition may skip records."

// rewindBeforeLag sets groups back to before the restored partitions fell behind, or by a minute if the history is too short.
func (s *Service) rewindBeforeLag(ctx context.Context, p *plan, choice restorepoint.Choice, earliest types.Millis, offsets groupOffsets) {
	before := choice.BeforeLag(p.At, earliest, func(at types.Millis) bool { return s.holdsForAll(ctx, p, at, hasSourceOf) })
	for _, at := range []types.Millis{before, choice.Copied} { // the first can lie in a gap of the history
		if earlier := s.groupsAt(ctx, p.Mirror, at); earlier != nil {
			p.lowerOffsets(offsets, earlier, at)
			return
		}
	}
	p.addWarning(note.Warning.Of("groups-ahead"), groupsAheadText)
	s.rewindGroups(ctx, p, choice.GroupsAt, offsets)
}

// hasSourceOf reports whether a restored partition has all that the source was known to have in an earlier state.
func hasSourceOf(restored, then plannedPartition) bool {
	return then.source != nil && !then.source.Unreachable && max(then.High, then.source.End) <= restored.End
}

// rewindGroups sets groups back to a time, or warns that it cannot.
func (s *Service) rewindGroups(ctx context.Context, p *plan, at types.Millis, offsets groupOffsets) {
	earlier := s.groupsAt(ctx, p.Mirror, at)
	if earlier == nil {
		p.Warnings = append(p.Warnings, fmt.Sprintf("Groups may be ahead of their output, so that applications skip records, "+
			"because the history lacks the offsets of %s.", status.TimeText(at)))
		return
	}
	p.lowerOffsets(offsets, earlier, at)
}

// groupsAt returns nil if the history lacks the groups' offsets of a time.
func (s *Service) groupsAt(ctx context.Context, mirror string, at types.Millis) *sourceState {
	state, err := s.sourceAt(ctx, mirror, at, history.Groups)
	if err != nil || state.Read == 0 {
		return nil
	}
	return &state
}

// lowerOffsets lowers the offsets in the restored topics to those of an earlier time, or else to the log start.
func (p *plan) lowerOffsets(offsets groupOffsets, earlier *sourceState, at types.Millis) {
	starts := map[types.TopicPartition]types.Offset{}
	for _, t := range p.topics {
		for n, part := range t.partitions {
			starts[types.TopicPartition{Topic: t.Name, Partition: int32(n)}] = part.Start
		}
	}
	rewound := false
	for name, list := range offsets {
		then := byPartition(earlier.Offsets[name])
		for i, o := range list {
			tp := types.TopicPartition{Topic: o.Topic, Partition: o.Partition}
			start, restored := starts[tp]
			old := max(then[tp].Offset, start)
			if !restored || old >= o.Offset {
				continue
			}
			list[i].Offset, rewound = old, true
			if o.Metadata != group.ShareStart {
				list[i].Metadata = group.MetadataAt(then[tp].Metadata, then[tp].Offset, old)
			}
		}
	}
	if rewound {
		p.warnOfRewind(at)
	}
}

func (p *plan) warnOfRewind(at types.Millis) {
	p.Warnings = append(p.Warnings,
		fmt.Sprintf("Groups are set back to before %s, so that at-least-once applications repeat records "+
			"instead of skipping them. A group that had no offset then starts at the log start.", status.TimeText(at)))
}

// grewAfter is false if the topics are known to have got no further record by a time, so that no output was under way.
func (s *Service) grewAfter(ctx context.Context, p *plan, by types.Millis) bool {
	return !s.holdsForAll(ctx, p, by, func(restored, later plannedPartition) bool { return later.High == restored.High })
}

// holdsForAll compares each restored partition with its state at another time. It is false if one's state is unknown.
func (s *Service) holdsForAll(ctx context.Context, p *plan, at types.Millis, holds func(restored, then plannedPartition) bool) bool {
	var topics []history.Topic
	for _, t := range p.topics {
		topics = append(topics, t.Topic)
	}
	offers, _ := s.offersAt(ctx, p.Mirror, at, topics) // a missing offer is a fault below
	for _, t := range p.topics {
		for n, part := range t.partitions {
			then, fault := choose(offers[meta.PartitionID{Topic: t.ID, Number: int32(n)}], true)
			if fault != "" || !holds(part, then) {
				return false
			}
		}
	}
	return true
}
