package rewind

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
)

// An application's output can fail over before its input. If the source keeps running, the mirror then copies offsets whose
// output stays at the source. So a promoted partition is stale too, from the time when the source had nothing more.

// earlierPromotion returns a partition's promotion from a mirror's source, if that has happened while the mirror was copying.
func earlierPromotion(image *meta.Image, own *meta.MirrorRecord, rec *meta.PartitionRecord) *meta.PromotionRecord {
	made := rec.LastPromotion()
	if made == nil || rec.Mirror == nil || made.SourceClusterID != own.SourceClusterID || made.At < own.CreatedAt {
		return nil
	}
	by, exists := image.Mirror(rec.Mirror.Name)
	if !exists || by.Record.StartID != made.StartID || by.Record.SwitchedOver == made.StartID {
		return nil
	}
	if own.Return != nil && own.Return.Phase == meta.ReturnDone && made.At < own.Return.StartedAt {
		return nil
	}
	return made
}

// promotedHere reports what the watches of the source know about the earlier promotions that this node leads.
func (s *Service) promotedHere(image *meta.Image, mirror string) (list []setback.Stale) {
	own, exists := image.Mirror(mirror)
	if !exists {
		return nil
	}
	isEarlier := func(_ *meta.Topic, p *meta.Partition) bool {
		return earlierPromotion(image, own.Record, p.Record) != nil
	}
	for _, l := range s.env.LedHere(image, isEarlier) {
		rec, _ := image.Partition(l.ID.Topic, l.ID.Number)
		if m := s.mirrorOf(rec.Mirror.Name); m != nil {
			list = append(list, setback.Stale{TopicPartition: l.Name, Copied: m.WithoutTailAt(l.ID)})
		}
	}
	return list
}

// considerPromoted adds the stale ones among the earlier promotions. It leaves out those that no contact with the source has
// followed, because their own failover has set the groups back.
func (s *Service) considerPromoted(plan *setback.Plan, own *meta.MirrorRecord, found surveyed) {
	image, contact := s.env.Node.Image(), found.LastContact(found.earlier...)
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			made := earlierPromotion(image, own, p.Record)
			if made == nil || made.At >= contact {
				continue
			}
			tp := types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number}
			saved := p.Record.SavedTail
			wasWatched := saved.FailedOverAt == made.At && saved.To == made.LogEnd
			if found.withoutTail[tp] > 0 || !wasWatched { // a restarted leader has only the watch's stored result
				plan.Consider(tp, max(made.CompleteAt, found.withoutTail[tp]))
			}
		}
	}
}
