package planning

import (
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// Topics in which Kafka's unmirrored records do not simply follow the mirrored ones.

var noteRecreatedAtKafka = warning("recreated-at-kafka", "The return brings back the earlier records of these topics, "+
	"which Kafka has recreated. If that was intended, leave out")

// isRecreatedAtKafka reports whether Kafka's topic is the successor of the mirrored one, and not made by a return.
func (p *planner) isRecreatedAtKafka(local *meta.Topic) bool {
	name := local.Record.Name
	isAtSource := p.view.Topics[name] != nil && p.ret.ClusterID == p.rec.SourceClusterID
	return isAtSource && p.promotions(local.ID) > 0 && !p.wasMirrored(name, local.ID) && !p.followsAbort()
}

// findSplitBrain finds the compacted topics that both clusters have written since the failover.
func (p *planner) findSplitBrain(ctx context.Context) error {
	written := map[types.TopicPartition]writeback.Survey{}
	for _, name := range p.topics {
		local, _ := p.image.TopicByName(name)
		if !p.env.Config.Topic(local.Record.Configs).Compact || !p.wasMirrored(name, local.ID) {
			continue
		}
		for n, s := range p.surveys[name] {
			if s.TailRecords > 0 && s.Shared() < s.End {
				written[types.TopicPartition{Topic: name, Partition: int32(n)}] = s
			}
		}
	}
	late, err := p.lateTails(ctx, written)
	p.splitBrain = map[string]bool{}
	for tp, isLate := range late {
		p.splitBrain[tp.Topic] = p.splitBrain[tp.Topic] || isLate
	}
	return err
}

// whyAppendMisplaces returns the value of writeback.TopicFacts.Misplaces.
func (p *planner) whyAppendMisplaces(local *meta.Topic, surveys []writeback.Survey) string {
	if slices.ContainsFunc(surveys, func(s writeback.Survey) bool { return s.TailReplayed }) {
		return "Kafka's unmirrored records were replayed here, and an append would double them"
	}
	if p.splitBrain[local.Record.Name] {
		return "both clusters have accepted writes, and an append would put older values after Kafka's"
	}
	// A few records out of order do not justify a rebuild, unless they decide the values of keys.
	if !p.env.Config.Topic(local.Record.Configs).Compact && !p.isRecreatedAtKafka(local) {
		return ""
	}
	for n, s := range surveys {
		rec, _ := p.image.Partition(local.ID, int32(n))
		failover := rec.LastPromotion()
		if failover != nil && s.TailRecords > 0 && max(s.Shared(), s.Start) < failover.LogEnd {
			return "Kafka has lost mirrored records, and an append would put them after its newer ones"
		}
	}
	return ""
}
