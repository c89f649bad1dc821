package control

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// AcceptSourceID records the id that an upgrade of Kafka has given a topic since its failover (R26). The caller has
// compared the logs. A topic that a return has planned is left alone, because equal batches may then be its copies.
func AcceptSourceID(image *meta.Image, mirror string, topic *meta.Topic, id types.TopicID, me Me) (plans []meta.Plan) {
	e, exists := image.Mirror(mirror)
	if !exists || e.Record.Return.Topic(topic.Record.Name) != nil || writtenBy(e.Record.Return, topic) != nil {
		return nil
	}
	for p := range image.PartitionsOf(topic.ID) {
		if rec := p.Record; rec != nil && rec.Writable && rec.Mirror != nil && rec.Mirror.SourceTopicID.IsZero() {
			next := rec.Clone()
			next.Mirror.SourceTopicID = id
			plan := writePartition(image, p, next, me, "record the source's topic id of")
			plan.If = append(plan.If, meta.ModRevisionIs(image.Keys().Mirror(mirror), e.ModRevision))
			plans = append(plans, plan)
		}
	}
	return plans
}
