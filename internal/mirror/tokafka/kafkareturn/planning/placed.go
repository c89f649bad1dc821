package planning

import (
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// placements maps group offsets at Kafka, without their metadata, to the local positions that they stand for.
type placements map[meta.RestoredOffset]types.Offset

func bare(o meta.RestoredOffset) meta.RestoredOffset {
	return meta.RestoredOffset{Group: o.Group, Topic: o.Topic, Partition: o.Partition, Offset: o.Offset}
}

// add includes those of an aborted return's topic, which may be nil.
func (placed placements) add(t *meta.ReturnTopic) {
	if t == nil {
		return
	}
	for _, o := range t.Placed {
		placed[meta.RestoredOffset{Group: o.Group, Topic: t.Name, Partition: o.Partition, Offset: o.Kafka}] = o.Local
	}
}

// earlierPlacements returns the group offsets that aborted returns may have left in Kafka's present topics.
func (p *planner) earlierPlacements() placements {
	placed, last := placements{}, p.rec.Return
	unprepared := map[string]bool{} // rebuilds that were aborted before their copy, and have committed local positions
	for _, t := range p.ret.Topics {
		placed.add(p.earlier(t.Name))
		was := last.Topic(t.Name)
		if was == nil || last.Prepared || was.ID != t.ID || was.Promotions != t.Promotions {
			continue
		}
		unprepared[t.Name] = was.Mode == meta.ModeRebuild
		if was.KafkaID == t.KafkaID {
			placed.add(was)
		}
	}
	if last == nil {
		return placed
	}
	for _, o := range last.OldOffsets {
		surveys := p.surveys[o.Topic]
		if !unprepared[o.Topic] || int(o.Partition) >= len(surveys) {
			continue
		}
		recreated := last.Topic(o.Topic).KafkaID != p.ret.Topic(o.Topic).KafkaID
		if recreated || surveys[o.Partition].KafkaEnd == 0 {
			placed[bare(o)] = o.Offset
		}
	}
	return placed
}

// keepPlacements stores what is known of Kafka's offsets in the topics that the plan continues.
// It returns those that may need a correction and that the cutover does not set.
func (p *planner) keepPlacements(present []meta.RestoredOffset, placed placements) (corrected []meta.RestoredOffset) {
	if localstate.FeatureLevel(p.env) < meta.LevelLongRunning {
		return nil
	}
	for _, o := range present {
		t := p.ret.Topic(o.Topic)
		if t.Recreates() || int(o.Partition) >= len(t.Partitions) {
			continue
		}
		local, known := placed[bare(o)]
		s := p.surveys[o.Topic][o.Partition]
		if !known && o.Offset > s.KafkaEnd { // a forced abort or an older release's stores no positions
			local, known = o.Offset, true
			if t.Series != "" || len(s.Map) > 0 { // the offset may be in either numbering
				local = s.Shared()
			} else if p.wasMirrored(t.Name, t.ID) { // no rebuild has happened, so Kafka has lost what the group has read
				local = min(local, max(s.Mirrored, s.Shared()))
			}
		}
		if s.Tail < s.KafkaEnd { // the group has not read the tail
			local = min(local, s.Shared())
		}
		if !known {
			continue
		}
		t.Placed = append(t.Placed, meta.PlacedOffset{Group: o.Group, Partition: o.Partition, Kafka: o.Offset, Local: local})
		mayChange := t.Renumber || t.Partitions[o.Partition].Map.Position(local) != o.Offset
		if mayChange && !planrecord.Has(p.moving.Names, o.Group) {
			corrected = append(corrected, o)
		}
	}
	return corrected
}

func (p *planner) followsAbort() bool {
	return p.rec.Return != nil && p.rec.Return.Phase == meta.ReturnAborted
}

// warnOfLostOffsets names the offsets that an aborted rebuild has not given back. The new plan replaces their record.
func (p *planner) warnOfLostOffsets(present kafkastate.Groups) {
	if !p.followsAbort() {
		return
	}
	for _, o := range p.rec.Return.OldOffsets {
		tp := planrecord.PartitionOf(o)
		_, has := present.Offsets[o.Group].Offsets[tp]
		wasDeleted := planrecord.Has(p.topics, o.Topic) && p.rec.Return.Topic(o.Topic).Mode == meta.ModeRebuild
		if wasDeleted && !has && !planrecord.Has(p.moving.Names, o.Group) {
			p.notes.AddFor(warning("offsets-lost", "These groups have no offsets at Kafka after an aborted rebuild. "+
				"Set them before you start the groups. Their positions in the logs here were"),
				fmt.Sprintf("%s at %s (%d)", o.Group, tp, o.Offset))
		}
	}
}
