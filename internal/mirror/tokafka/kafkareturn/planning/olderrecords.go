package planning

import (
	"cmp"
	"context"

	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// The two clusters' logs can start at different offsets. This file finds what becomes of the records that only one has.

// addOlderAtKafka applies a return's final settings to the records that Kafka has below the local log start.
func (p *planner) addOlderAtKafka(ctx context.Context, facts outcome.Facts) error {
	for _, t := range p.ret.Topics {
		ends := map[types.TopicPartition]types.Offset{} // of those records
		for n, s := range p.surveys[t.Name] {
			deletes := planrecord.Deletes(t.Mode, t.Partitions[n]) || t.Partitions[n].Start > 0
			if end := min(s.Map.Position(s.Start), s.Tail); s.KafkaStart < end && !deletes {
				ends[types.TopicPartition{Topic: t.Name, Partition: int32(n)}] = end
			}
		}
		configs := p.drafts[t.Name].configs
		present, final := writeback.Configs{Set: configs.Set, Inherited: configs.Inherited}.Retention(), configs.Retention()
		// Kafka does not say at which offset a size is reached, or which keys are superseded.
		losesAny := isLowerLimit(final.Bytes, present.Bytes) || final.Compact && !present.Compact
		var keptNow, keptThen map[types.TopicPartition]types.Offset
		if losesAny || isLowerLimit(int64(final.Ms), int64(present.Ms)) {
			var errNow, errThen error
			keptNow, errNow = p.firstWithin(ctx, ends, present.Ms)
			keptThen, errThen = p.firstWithin(ctx, ends, final.Ms)
			if err := cmp.Or(errNow, errThen); err != nil {
				return err
			}
		}
		if losesAny {
			keptThen = ends
		}
		for tp, end := range ends {
			log := facts.Logs[tp]
			from := max(p.surveys[t.Name][tp.Partition].KafkaStart, log.Deleted, keptNow[tp])
			log.Expired, log.Irreplaceable = max(log.Expired, keptThen[tp]), int64(max(0, keptThen[tp]-from))
			facts.Logs[tp] = log
			if log.Irreplaceable == 0 || keptThen[tp] < end {
				p.notes.AddFor(noteOlderAtKafka, t.Name)
			}
		}
	}
	return nil
}

// isLowerLimit compares two limits, of which a negative one is none.
func isLowerLimit(a, b int64) bool { return a >= 0 && (b < 0 || a < b) }

// firstWithin returns the offset of each partition's first record at Kafka that a retention.ms keeps, up to an end.
func (p *planner) firstWithin(
	ctx context.Context, ends map[types.TopicPartition]types.Offset, retention types.Millis,
) (map[types.TopicPartition]types.Offset, error) {
	if retention < 0 {
		return map[types.TopicPartition]types.Offset{}, nil
	}
	since := max(0, p.env.Node.Now()-retention)
	return p.firstSince(ctx, ends, func(types.TopicPartition) types.Millis { return since })
}

// firstSince returns the offset of each partition's first record at Kafka that is not older than a time, up to an end.
func (p *planner) firstSince(
	ctx context.Context, ends map[types.TopicPartition]types.Offset, since func(types.TopicPartition) types.Millis,
) (map[types.TopicPartition]types.Offset, error) {
	first := map[types.TopicPartition]types.Offset{}
	byLeader := map[types.BrokerID][]source.OffsetQuery{}
	for tp := range ends {
		leader := p.view.Leader(tp)
		byLeader[leader] = append(byLeader[leader], source.OffsetQuery{
			TopicPartition: tp, CurrentEpoch: types.NoLeaderEpoch, Timestamp: since(tp),
		})
	}
	for leader, queries := range byLeader {
		found, err := p.kafka.ListOffsets(ctx, leader, queries)
		for tp, at := range found {
			err = cmp.Or(err, source.Rejection("ListOffsets of "+tp.String(), at.Code, nil))
			first[tp] = ends[tp]
			if at.Offset >= 0 {
				first[tp] = min(at.Offset, ends[tp])
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return first, nil
}

// addOlderAtStandby finds the records of the standby's old copies below the restored logs, and whether the vaults can take them.
func (p *restorePlanner) addOlderAtStandby(ctx context.Context, facts outcome.Facts) error {
	measuring := tasks.Task{Kind: tasks.MeasureOlder, Kafka: p.connection()}
	for _, t := range p.ret.Topics {
		local, here := p.image.TopicByName(t.Name)
		if !p.to.Replace || !here || local.ID != t.Past.OfID {
			continue
		}
		for n, part := range tasks.PartsOf(t) {
			if start := t.Partitions[n].Trim; start > 0 {
				part.ID, part.Newer = local.ID, &tasks.Newer{End: start}
				measuring.Parts = append(measuring.Parts, part)
			}
		}
	}
	if len(measuring.Parts) == 0 {
		return nil
	}
	found, err := p.leaders.Dispatch(ctx, p.rec.Name, measuring, nil)
	for _, r := range found.Results {
		if r.Survey == nil {
			p.notes.AddFor(warning("older-unknown", "Cannot tell whether the standby has older records than the "+
				"restore. Any go to the vault, for"), r.Topic)
			continue
		}
		t, log := p.ret.Topic(r.Topic), facts.Logs[r.TopicPartition]
		log.OnlyAtStandby = int64(max(0, t.Partitions[r.Partition].Trim-r.Survey.Start))
		log.Unsaved = outcome.Accepted(p.ret.Accepted).Has(outcome.StandbyRecords, t.Name)
		if rec, _ := p.image.Partition(t.Past.OfID, r.Partition); rec != nil && !log.Unsaved {
			for _, replica := range rec.Replicas {
				p.vaultNeed[replica] += r.Survey.LogBytes
				room, limited := found.VaultRoom[replica]
				log.Unsaved = log.Unsaved || limited && p.vaultNeed[replica] > room
			}
		}
		facts.Logs[r.TopicPartition] = log
	}
	return err
}
