package kafkareturn

import (
	"cmp"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vault"
)

// skippedTails returns this node's saved tails that the cutover has moved groups past.
func (svc *Service) skippedTails(ret *meta.Return, entries []vault.Entry) (tails []savedTail) {
	if !ret.Committed() {
		return nil
	}
	passed, image := planrecord.MostSkipped(ret, ret.GroupEffects), svc.env.Node.Image()
	for _, e := range entries {
		_, skipped := passed[partitionOf(e)]
		t := ret.Topic(e.Topic)
		if !skipped || e.Cause != vault.CauseSourceTail || e.TopicID != t.ID {
			continue
		}
		plan := t.Partitions[e.Partition]
		unmirrored := plan.Tail
		if len(plan.Map) > 0 { // an aborted return may have written after an earlier tail
			unmirrored = min(unmirrored, plan.Map[0].Above)
		}
		if e.From < unmirrored && unmirrored < e.To { // its first records begin transactions that commit in the tail
			unmirrored = e.From
		}
		from := max(unmirrored, e.From)
		if from >= e.To || e.To > plan.End {
			continue
		}
		tail := status.SavedTail{Topic: e.Topic, Partition: e.Partition, From: from, To: e.To, Entry: e.ID,
			Records: min(e.Records, int64(e.To-from))}
		tail.Divergence = &meta.Divergence{TopicID: t.KafkaID, Offset: from}
		local, known := image.TopicByName(e.Topic)
		tail.Compacted = !known || svc.env.Config.Topic(local.Record.Configs).Compact
		delivered := slices.ContainsFunc(e.Replays, func(r vault.Replay) bool { return r.Delivered && r.HasEnded() })
		tails = append(tails, savedTail{SavedTail: tail, Replayed: delivered, Partial: delivered && !e.IsReplayed()})
	}
	return tails
}

// addSkipped adds the skipped records that no node has delivered or purged.
func (svc *Service) addSkipped(st *status.ReturnStatus, h holdings) error {
	rec, err := svc.mirror(st.Mirror)
	if err != nil || rec.Return == nil || len(planrecord.MostSkipped(rec.Return, rec.Return.GroupEffects)) == 0 {
		return err
	}
	tails, err := h.skipped(rec), h.err
	if err != nil {
		st.Unsearched = cmp.Or(st.Unsearched, phrase.Brief(err.Error()))
	}
	locateKeys(rec.Return, tails)
	for i, tail := range tails {
		t := rec.Return.Topic(tail.Topic)
		tails[i].IsOriginal = t != nil && t.OriginalTail
	}
	st.Skipped = unreplayed(tails)
	return nil
}
