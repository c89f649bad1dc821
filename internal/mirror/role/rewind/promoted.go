package rewind

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
)

// An application's output can fail over before its input. If the source keeps running, the mirror then copies offsets whose
// output stays at the source. So a promoted partition is stale too, from the time when the source had nothing more.

// TailTimes dates the checks of a promoted partition at its source. A leader keeps it in memory only.
type TailTimes struct {
	// Absent is when the source last had nothing that the partition lacks, or 0.
	Absent types.Millis `json:"absent,omitempty"`
	// Quiet is when a check last found that clients have stopped writing there. Until then it is when the checks began.
	Quiet types.Millis `json:"quiet,omitempty"`
}

type promotedPartition struct {
	types.TopicPartition
	TailTimes
}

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
func (s *Service) promotedHere(image *meta.Image, mirror string) (list []promotedPartition) {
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
			list = append(list, promotedPartition{l.Name, m.TailTimes(l.ID)})
		}
	}
	return list
}

// considerPromoted adds the stale ones among the earlier promotions. It leaves out those that no contact with the source has
// followed, because their own failover has set the groups back. It also leaves out an older one whose tail has been
// replayed or waived, unless that tail grows or cannot be checked.
func (s *Service) considerPromoted(plan *setback.Plan, own *meta.MirrorRecord, found surveyed) {
	image, contact := s.env.Node.Image(), found.LastContact(found.earlier...)
	savedAt := waitingTails(image)
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			made := earlierPromotion(image, own, p.Record)
			if made == nil || made.At >= contact {
				continue
			}
			tp := types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number}
			tail := found.tails[tp]
			complete := completeAt(made, tp, found, found.earlier...)
			mayGrow := tail.Quiet == 0 || contact-tail.Quiet > restorepoint.MaxRewind
			isSettled := p.Record.TailSoFar().To > made.LogEnd && savedAt[tp] < made.At
			if mayGrow || !isSettled || plan.ReadAt-complete <= restorepoint.MaxRewind {
				plan.Consider(tp, complete)
			}
		}
	}
}

// completeAt returns when the source last had nothing that a promoted partition lacks.
func completeAt(made *meta.PromotionRecord, tp types.TopicPartition, found surveyed, earlier ...setback.Progress) types.Millis {
	at := max(made.CompleteAt, found.tails[tp].Absent)
	for _, p := range earlier {
		if checkedAt := p.NoTail[tp.Topic]; checkedAt > made.At { // an earlier check has left this partition out
			at = max(at, checkedAt)
		}
	}
	return at
}

// noTailTimes returns setback.Progress.NoTail, which stands in for the checks of a leader that has changed or restarted.
func noTailTimes(image *meta.Image, own *meta.MirrorRecord, found surveyed, before setback.Progress) map[string]types.Millis {
	var times map[string]types.Millis
	for t := range image.TopicsByName() {
		name := t.Record.Name
		for p := range image.PartitionsOf(t.ID) {
			made := earlierPromotion(image, own, p.Record)
			if made == nil {
				continue
			}
			at := completeAt(made, types.TopicPartition{Topic: name, Partition: p.ID.Number}, found, before)
			if lowest, isListed := times[name]; isListed {
				at = min(at, lowest)
			} else if times == nil {
				times = map[string]types.Millis{}
			}
			times[name] = at
		}
	}
	return times
}

// waitingTails returns when each partition's newest tail was saved, of those that are neither replayed nor waived.
func waitingTails(image *meta.Image) map[types.TopicPartition]types.Millis {
	savedAt := map[types.TopicPartition]types.Millis{}
	for e := range image.Ledger() {
		if r := e.Record; r.Kind == meta.LedgerSaved && r.IsOpen() {
			tp := types.TopicPartition{Topic: r.Topic, Partition: r.Partition}
			savedAt[tp] = max(savedAt[tp], r.SavedAt)
		}
	}
	return savedAt
}
