package tasks

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/protocol/source"
)

// history says how far the logs are known to agree, by their leader epochs or by an aborted return.
func (v *Visit) history(s *writeback.Survey, kafka, local logcopy.Log) (logcopy.History, error) {
	promotion := v.promotionFromKafka()
	if promotion != nil {
		s.Mirrored = promotion.LogEnd
	}
	if e := v.Earlier; e != nil && e.Begin <= s.KafkaEnd && !writeback.IsUnfed(*e) {
		s.Map = e.Map
		if e.ProvedIn > 0 { // a guest has fed it from Begin on, for longer than it has recorded
			return logcopy.History{Floor: e.Begin, Trusted: max(e.Begin, min(s.KafkaEnd, s.End)), Returned: true}, nil
		}
		return logcopy.History{Floor: e.Begin, Trusted: e.Verified, Shift: e.Map.Shift(), Returned: true}, nil
	}
	if promotion == nil && v.ForGuest && v.Earlier == nil {
		identical, err := v.findFormerPrefix(kafka, local)
		return logcopy.History{Trusted: identical}, err
	}
	isOriginal := promotion != nil && !v.mayBeWrittenSince(promotion)
	if s.Mirrored == 0 {
		return logcopy.History{IsOriginal: isOriginal}, nil
	}
	divergence, err := v.findDivergence(promotion.LogEnd, promotion.LastMirroredEpoch)
	history := logcopy.History{Trusted: divergence, Mirrored: s.Mirrored, IsOriginal: isOriginal}
	if rec, _ := v.Env.Node.Image().Partition(v.ID, v.Partition); rec != nil {
		history.Completed = rec.CompletedTransactions
	}
	return history, err
}

// mayBeWrittenSince reports whether a return may have copied records to Kafka since a promotion.
func (v *Visit) mayBeWrittenSince(promotion *meta.PromotionRecord) bool {
	mirror, exists := v.Env.Node.Image().Mirror(promotion.Mirror)
	return !exists || mirror.Record.Return != nil && mirror.Record.Return.StartedAt >= promotion.At
}

// promotionFromKafka returns the partition's last promotion, or nil unless it had mirrored Kafka's present topic until then.
// A log that was taken back from a cutover has not: its batches and leader epochs are this cluster's.
func (v *Visit) promotionFromKafka() *meta.PromotionRecord {
	image := v.Env.Node.Image()
	rec, _ := image.Partition(v.ID, v.Partition)
	if rec == nil || !host.IsSourceTopic(image, meta.PartitionID{Topic: v.ID, Number: v.Partition}, v.View.Topics[v.Topic].ID) {
		return nil
	}
	last := rec.LastPromotion()
	if last == nil || last.SourceClusterID != v.View.ClusterID || last.CutoverAt != 0 {
		return nil
	}
	return last
}

// formerSearch is how many offsets before the divergence findFormerPrefix compares at most.
const formerSearch = 10_000

// findFormerPrefix returns how much of the log a Kafka has from before another became the source, or 0. The leader epochs of
// unrelated logs can agree too, so only an identical batch proves it.
func (v *Visit) findFormerPrefix(kafka, local logcopy.Log) (types.Offset, error) {
	if kafka.Start == kafka.End || local.Start == local.End {
		return 0, nil
	}
	// Kafka does not say where an epoch above its own ends.
	lastEpoch, end := v.Marks.History.EndOffsetFor(v.View.Topics[v.Topic].Partitions[v.Partition].LeaderEpoch, local.Start, local.End)
	divergence, err := v.findDivergence(end, lastEpoch)
	kafka.End = min(kafka.End, divergence)
	kafka.Start = max(kafka.Start, local.Start, kafka.End-formerSearch)
	if err != nil || kafka.Start >= kafka.End {
		return 0, err
	}
	return logcopy.IdenticalEnd(kafka, local)
}

// findDivergence searches the local log below an offset. It takes one round trip for each epoch that Kafka lacks whole.
func (v *Visit) findDivergence(end types.Offset, lastEpoch types.LeaderEpoch) (types.Offset, error) {
	mirrored := replica.Log{LogStart: v.Marks.LogStart, LogEnd: end, History: *v.Marks.History}
	search := writeback.SearchDivergence(mirrored, lastEpoch)
	for !search.Done {
		end, err := v.epochEnd(search.Epoch)
		if err != nil {
			return 0, err
		}
		search.Apply(end)
	}
	return search.Mirrored.LogEnd, nil
}

// epochEnd asks Kafka where a leader epoch ends, or the last one before it that Kafka has.
func (v *Visit) epochEnd(epoch types.LeaderEpoch) (replica.EpochEnd, error) {
	query := source.EpochQuery{TopicPartition: v.TopicPartition, CurrentEpoch: types.NoLeaderEpoch, Epoch: epoch}
	if end, isKnown := v.epochEnds[query]; isKnown {
		return end, nil
	}
	responses, err := v.Client.EpochEnds(v.Ctx, v.View.Leader(v.TopicPartition), []source.EpochQuery{query})
	if err != nil {
		return replica.EpochEnd{}, err
	}
	response := responses[v.TopicPartition]
	end := replica.EpochEnd{Epoch: response.Epoch, End: response.End}
	return end, source.Rejection("OffsetForLeaderEpoch", response.Code, nil)
}

// epochEnds has the responses to OffsetForLeaderEpoch requests.
type epochEnds map[source.EpochQuery]replica.EpochEnd

// readLastEpochs asks where the last mirrored leader epochs of some parts end, with one request for each of Kafka's
// leaders. A partition that gets no result asks again by itself, and reports the error.
func (p *pool) readLastEpochs(ctx context.Context, view kafkastate.View, parts []Part) epochEnds {
	image := p.env.Node.Image()
	byLeader := map[types.BrokerID][]source.EpochQuery{}
	for _, part := range parts {
		rec, _ := image.Partition(part.ID, part.Partition)
		last, at := rec.LastPromotion(), view.Topics[part.Topic]
		if last == nil || at == nil || int(part.Partition) >= len(at.Partitions) {
			continue
		}
		leader := view.Leader(part.TopicPartition)
		byLeader[leader] = append(byLeader[leader], source.EpochQuery{
			TopicPartition: part.TopicPartition, CurrentEpoch: types.NoLeaderEpoch, Epoch: last.LastMirroredEpoch,
		})
	}
	responses, _ := source.AskBrokers(ctx, byLeader, p.lanes[0].Client.EpochEnds)
	ends := epochEnds{}
	for _, queries := range byLeader {
		for _, query := range queries {
			if r, found := responses[query.TopicPartition]; found && r.Code == source.CodeNone {
				ends[query] = replica.EpochEnd{Epoch: r.Epoch, End: r.End}
			}
		}
	}
	return ends
}

// findIdenticalAfterAbort sets Survey.Identical for a partition that an aborted return has written. What it wrote as a
// client has the same records in other batches.
func (v *Visit) findIdenticalAfterAbort(s *writeback.Survey, kafka, local logcopy.Log) (err error) {
	if !v.ForGuest || v.Earlier == nil {
		return nil
	}
	kafka.End = min(s.Tail, s.SameBelow())
	if v.Earlier.ProvedIn == 0 {
		kafka.End = min(kafka.End, s.Mirrored)
	}
	s.Identical, err = logcopy.IdenticalEnd(kafka, local)
	return err
}
