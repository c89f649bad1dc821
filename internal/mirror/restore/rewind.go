package restore

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/history"
)

const lagUnknownText = "The history does not show when these topics were last caught up, so groups may not be set back far enough. " +
	"Applications that write to a partition that was behind may skip records."

const restartedText = "These topics were behind the source, and no offsets from before that are stored. Groups therefore start at " +
	"the log start, so that they skip no record. To reread less, restore a time at which the mirror was caught up."

// rewindBeforeLag sets groups back to before the restored partitions fell behind.
func (s *Service) rewindBeforeLag(ctx context.Context, p *plan, all survey, choice restorepoint.Choice, offsets groupOffsets) {
	times, isEnough := choice.BeforeLag(p.At, all.earliest, func(at types.Millis) restorepoint.Holding {
		if _, isInGap := all.gapAt(at); isInGap { // the mirror copied nothing then
			return restorepoint.HoldsLess
		}
		return s.holding(ctx, p, at)
	})
	if !isEnough && choice.Copied < all.earliest && p.lacksRecords() {
		if p.lowerOffsets(offsets, sourceState{}) {
			p.addWarning(note.Warning.Of("groups-restarted"), restartedText)
		}
		return
	}
	if !isEnough {
		p.addWarning(note.Warning.Of("groups-ahead"), lagUnknownText)
	}
	s.rewindGroups(ctx, p, all, offsets, times...)
}

// lacksRecords reports whether the source was known to have more of a restored partition.
func (p *plan) lacksRecords() bool {
	lacks := func(part plannedPartition) bool { return part.source != nil && part.source.End > part.High }
	return slices.ContainsFunc(p.topics, func(t plannedTopic) bool { return !t.Deleted && slices.ContainsFunc(t.partitions, lacks) })
}

// holding compares the restored partitions with what the source was known to have at an earlier time.
func (s *Service) holding(ctx context.Context, p *plan, at types.Millis) restorepoint.Holding {
	held := restorepoint.HoldsAll
	for _, state := range s.statesAt(ctx, p, at) {
		switch then := state.then; {
		case then == nil || then.source == nil:
			held = restorepoint.HoldingUnknown
		case then.source.Unreachable || max(then.High, then.source.End) > state.restored.End:
			return restorepoint.HoldsLess
		}
	}
	return held
}

// rewindGroups lowers the offsets in the restored topics to those of some times, of which the last is the earliest.
func (s *Service) rewindGroups(ctx context.Context, p *plan, all survey, offsets groupOffsets, times ...types.Millis) {
	var rewoundTo, lacking types.Millis
	var newer []string
	for _, at := range times {
		if gap, isInGap := all.gapAt(at); isInGap {
			at = gap.From
		}
		earlier, err := s.sourceAt(ctx, p.Mirror, at, history.Groups)
		if err != nil || earlier.Read == 0 {
			lacking = at
			continue
		}
		newer = append(newer, s.addFirstOffsets(ctx, p, at, offsets, &earlier)...)
		wasLowered := p.lowerOffsets(offsets, earlier)
		if wasLowered {
			rewoundTo = at
		}
	}
	if lacking != 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("Groups may be ahead of their output, so that applications skip records, "+
			"because the history lacks the offsets of %s.", status.TimeText(lacking)))
	}
	if rewoundTo != 0 {
		p.warnOfRewind(rewoundTo)
	}
	p.warnOfNewGroups(newer)
}

// starts returns the log start of each restored partition.
func (p *plan) starts() map[types.TopicPartition]types.Offset {
	starts := map[types.TopicPartition]types.Offset{}
	for _, t := range p.topics {
		for n, part := range t.partitions {
			starts[types.TopicPartition{Topic: t.Name, Partition: int32(n)}] = part.Start
		}
	}
	return starts
}

// lowerOffsets lowers the offsets in the restored topics to earlier ones, or else to the log start.
func (p *plan) lowerOffsets(offsets groupOffsets, earlier sourceState) (rewound bool) {
	starts := p.starts()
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
	return rewound
}

func (p *plan) warnOfRewind(at types.Millis) {
	p.Warnings = append(p.Warnings,
		fmt.Sprintf("Groups are set back to before %s, so that at-least-once applications repeat records "+
			"instead of skipping them.", status.TimeText(at)))
}

// grewAfter is false if the topics are known to have got no further record by a time, so that no output was under way.
func (s *Service) grewAfter(ctx context.Context, p *plan, by types.Millis) bool {
	for _, state := range s.statesAt(ctx, p, by) {
		if state.then == nil || state.then.High != state.restored.High {
			return true
		}
	}
	return false
}

// comparedPartition has a restored partition and its state at another time, which is nil if no node has it.
type comparedPartition struct {
	restored plannedPartition
	then     *plannedPartition
}

// statesAt yields each restored partition with its state at a time.
// It leaves out deleted topics, which get no output.
func (s *Service) statesAt(ctx context.Context, p *plan, at types.Millis) iter.Seq2[types.TopicPartition, comparedPartition] {
	var topics []history.Topic
	for _, t := range p.topics {
		topics = append(topics, t.Topic)
	}
	offers, _ := s.offersAt(ctx, p.Mirror, at, topics) // a missing offer is a fault below
	return func(yield func(types.TopicPartition, comparedPartition) bool) {
		for _, t := range p.topics {
			if t.Deleted {
				continue
			}
			for n, part := range t.partitions {
				chosen, fault := choose(offers[meta.PartitionID{Topic: t.ID, Number: int32(n)}], true)
				then := &chosen
				if fault != "" {
					then = nil
				}
				if !yield(types.TopicPartition{Topic: t.Name, Partition: int32(n)}, comparedPartition{part, then}) {
					return
				}
			}
		}
	}
}
