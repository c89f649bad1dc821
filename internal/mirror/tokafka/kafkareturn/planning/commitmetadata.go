package planning

import (
	"slices"

	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

var noteMetadataCleared = warning("metadata-cleared", "These groups lose their commits' metadata, "+
	"which may refer to offsets that change, and can repeat records")

// withoutDistances gives one of Kafka's own offsets its value in a rebuilt topic, where other records replace the tail.
func (p *planner) withoutDistances(o meta.RestoredOffset, to types.Offset, s writeback.Survey) meta.RestoredOffset {
	kept := planrecord.MovedTo(o, to)
	if p.ret.Topic(o.Topic).Renumber || sameOffsetsBelow(s) < s.KafkaEnd {
		kept.Metadata = group.PortableMetadata(o.Metadata)
	}
	if kept.Metadata != o.Metadata && !planrecord.Has(p.moving.Names, o.Group) {
		p.notes.AddFor(noteMetadataCleared, o.Group)
	}
	return kept
}

// warnOfMovedMetadata names the groups whose metadata a return does not take to Kafka.
func (p *planner) warnOfMovedMetadata() {
	translated := p.moving.Translated(p.ret)
	for _, g := range p.moving.Moving {
		for _, o := range g.Offsets {
			key := meta.RestoredOffset{Group: g.Name, Topic: o.Topic, Partition: o.Partition}
			i, found := slices.BinarySearchFunc(translated, key, planrecord.CompareOffsets)
			if found && translated[i].Metadata != o.Metadata {
				p.notes.AddFor(noteMetadataCleared, g.Name)
				break
			}
		}
	}
}

// warnOfRestoredMetadata names the groups whose metadata a restore does not bring back.
func (p *restorePlanner) warnOfRestoredMetadata(groups []status.RestoredGroup) {
	for _, g := range groups {
		for _, o := range g.Offsets {
			key := meta.RestoredOffset{Group: p.query.Prefix + g.Of, Topic: p.query.Prefix + o.Topic, Partition: o.Partition}
			i, found := slices.BinarySearchFunc(p.to.Offsets, key, planrecord.CompareOffsets)
			if !found || group.PortableMetadata(o.Metadata) == o.Metadata {
				continue
			}
			if p.ret.Topic(key.Topic).Renumber || p.to.Offsets[i].Metadata != o.Metadata {
				p.notes.AddFor(noteMetadataCleared, key.Group)
				break
			}
		}
	}
}
