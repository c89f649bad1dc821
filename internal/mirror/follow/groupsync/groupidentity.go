package groupsync

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/protocol/source"
)

// OffsetFetch names topics, not logs. After a topic is recreated at the source, its groups'
// offsets must not be written onto the copy of the old one.

type groupOffsets = map[types.TopicPartition]source.CommittedOffset

// withholdForeign replaces the offsets that may refer to another log with those of the last round.
func (r *groupRound) withholdForeign(ctx context.Context, groups map[string]groupOffsets, topics map[string]*source.Topic) {
	image := r.link.Node.Image() // an old copy can be set aside at any moment
	foreign := r.foreignPartitions(ctx, image, groups, topics)
	for name, offsets := range groups {
		r.note(name, func(s *syncedGroup) {
			for tp, o := range offsets {
				before, known := s.source[tp]
				if !foreign[tp] || known && before == o {
					continue
				}
				if !r.isRemoved(image, tp, topics[tp.Topic]) {
					r.withheld = append(r.withheld, tp.String())
				}
				if offsets[tp] = before; !known {
					delete(offsets, tp)
				}
			}
		})
	}
}

// isRemoved reports whether the source has deleted a partition's topic, or given its name to another id. The
// partition's own status reports that, and a new topic gets its offsets once it is here.
func (r *groupRound) isRemoved(image *meta.Image, tp types.TopicPartition, at *source.Topic) bool {
	id, rec := host.PartitionByName(image, tp)
	switch loss := r.link.SourceLoss(); {
	case sourceloss.IsKept(loss, tp.Topic, rec), loss == nil && sourceloss.IsReplaced(rec):
		return true
	case loss != nil || at == nil:
		return false
	}
	return at.Code == source.CodeUnknownTopicOrPartition ||
		sourceloss.HasSourceID(rec) && !core.SameTopic(rec.Mirror, id.Topic, at.ID)
}

// describeTopics asks for topic ids after the offsets were read, so that a recreation in between
// cannot be missed. A topic that the response leaves out is nil.
func (r *groupRound) describeTopics(ctx context.Context, groups map[string]groupOffsets) (map[string]*source.Topic, error) {
	topics := map[string]*source.Topic{}
	for _, offsets := range groups {
		for tp := range offsets {
			topics[tp.Topic] = nil
		}
	}
	if len(topics) == 0 {
		return nil, nil
	}
	md, err := r.link.Client.Metadata(ctx, slices.Sorted(maps.Keys(topics)))
	if err != nil {
		return nil, fmt.Errorf("cannot check the topic ids of committed offsets: %w", err)
	}
	for i := range md.Topics {
		topics[md.Topics[i].Name] = &md.Topics[i]
	}
	return topics, nil
}

// foreignPartitions compares topic ids. Without ids, a partition's leader must be fetching it without error.
func (r *groupRound) foreignPartitions(
	ctx context.Context, image *meta.Image, groups map[string]groupOffsets, topics map[string]*source.Topic,
) map[types.TopicPartition]bool {
	foreign := map[types.TopicPartition]bool{}
	for _, offsets := range groups {
		for tp := range offsets {
			foreign[tp] = false
		}
	}
	var fetching map[types.TopicPartition]bool
	for tp := range foreign {
		id, rec := host.PartitionByName(image, tp)
		switch t := topics[tp.Topic]; {
		case rec == nil || !rec.IsMirror(): // the coordinator does not write these
		case rec.Mirror.Name != r.link.Name, host.IsOtherLog(rec), t == nil, t.Code != 0, !core.SameTopic(rec.Mirror, id.Topic, t.ID):
			foreign[tp] = true
		case t.ID != id.Topic:
			if fetching == nil {
				fetching = r.fetchingPartitions(ctx)
			}
			foreign[tp] = !fetching[tp]
		}
	}
	return foreign
}

func (r *groupRound) fetchingPartitions(ctx context.Context) map[types.TopicPartition]bool {
	list, _ := r.peers.Everywhere(ctx, peer.OpEnds, peer.Request{Mirror: r.link.Name}, peer.QueryTimeout) // a silent leader confirms nothing
	fetching := map[types.TopicPartition]bool{}
	for _, o := range list {
		fetching[o.TopicPartition] = !o.Stalled
	}
	return fetching
}
