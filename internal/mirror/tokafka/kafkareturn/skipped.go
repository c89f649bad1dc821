package kafkareturn

import (
	"cmp"
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/vault"
)

// firstSkipped returns, for each appended partition in which groups have skipped records, the lowest
// offset that one of them had at Kafka.
func firstSkipped(ret *meta.Return) map[types.TopicPartition]types.Offset {
	first := map[types.TopicPartition]types.Offset{}
	for _, e := range ret.GroupEffects {
		t, tp := ret.Topic(e.Topic), types.TopicPartition{Topic: e.Topic, Partition: e.Partition}
		if e.Skips == 0 || t == nil || t.Mode != meta.ModeAppend {
			continue
		}
		if lowest, found := first[tp]; !found || e.KafkaOffset < lowest {
			first[tp] = e.KafkaOffset
		}
	}
	return first
}

// skippedTails returns the parts of this node's saved tails that groups have skipped.
func (svc *Service) skippedTails(ret *meta.Return, entries []vault.Entry) (tails []savedTail) {
	first, image := firstSkipped(ret), svc.env.Node.Image()
	for _, e := range entries {
		from, skipped := first[types.TopicPartition{Topic: e.Topic, Partition: e.Partition}]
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
		from = max(from, unmirrored, e.From)
		if from >= e.To || e.To > plan.End {
			continue
		}
		tail := status.SavedTail{Topic: e.Topic, Partition: e.Partition, From: from, To: e.To, Entry: e.ID,
			Records: min(e.Records, int64(e.To-from))}
		tail.Divergence = &meta.Divergence{TopicID: t.KafkaID, Offset: from}
		local, known := image.TopicByName(e.Topic)
		tail.Compacted = !known || svc.env.Config.Topic(local.Record.Configs).Compact
		delivered := slices.ContainsFunc(e.Replays, func(r vault.Replay) bool { return r.Delivered })
		tails = append(tails, savedTail{SavedTail: tail, Replayed: delivered, Partial: delivered && !e.IsReplayed()})
	}
	return tails
}

func (svc *Service) serveSkipped(_ context.Context, r peer.Header, _ peer.None) ([]savedTail, error) {
	rec, err := svc.mirror(r.Mirror)
	if err != nil {
		return nil, err
	}
	if rec.Return == nil {
		return nil, peer.ErrNoResult
	}
	entries, err := svc.env.Vault.List()
	if err != nil {
		return nil, err
	}
	return svc.skippedTails(rec.Return, entries), nil
}

// addSkipped adds the skipped records that no node has delivered or purged.
func (svc *Service) addSkipped(ctx context.Context, st *status.ReturnStatus, h holdings) error {
	rec, err := svc.mirror(st.Mirror)
	if err != nil || rec.Return == nil || len(firstSkipped(rec.Return)) == 0 {
		return err
	}
	tails, err := svc.skipped(ctx, rec, h)
	if err != nil {
		st.Unsearched = cmp.Or(st.Unsearched, phrase.Brief(err.Error()))
	}
	st.Skipped = unreplayed(tails)
	return nil
}
