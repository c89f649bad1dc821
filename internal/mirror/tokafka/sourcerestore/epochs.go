package sourcerestore

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/asclient"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// recordKnownEpochs notes the leader epochs of the topics that a restore is about to replace, and whether elections can raise
// the new topics' epochs above them.
func (d *driver) recordKnownEpochs(r *meta.Return, view kafkastate.View) {
	if view.Tidemark {
		return
	}
	asclient.ForgetOrders(r)
	image := d.Env.Node.Image()
	for i := range r.Topics {
		t := &r.Topics[i]
		var highest types.LeaderEpoch
		for n := range t.Partitions {
			known := &t.Partitions[n].KnownEpoch
			if at := view.Topics[t.Name]; at != nil && n < len(at.Partitions) {
				*known = max(*known, at.Partitions[n].LeaderEpoch)
			}
			if local, isMirrored := image.TopicByName(t.Name); isMirrored { // Kafka's topic may have been deleted
				if rec, _ := image.Partition(local.ID, int32(n)); rec != nil && rec.Mirror != nil {
					*known = max(*known, rec.Mirror.SourceEpochMax)
				}
			}
			highest = max(highest, *known)
		}
		t.RaisesEpochs = t.Replicas != 1 && highest > 0 && highest < writeback.MaxElections
	}
}

// passKnownEpochs raises the epochs of restored topics above the epochs of the topics that they replace. A restore can finish
// without these elections, so it never waits for a replica. It returns a change if the plan must be updated first.
func (d *driver) passKnownEpochs(ctx context.Context) (running.Change, error) {
	goals := d.ElectionGoals(func(p tasks.Part) types.LeaderEpoch {
		return d.Ret.Topic(p.Topic).Partitions[p.Partition].KnownEpoch + 1
	})
	o, err := d.Elector().Finish(ctx, d.Kafka, goals)
	if err == nil && len(o.Unstored) > 0 {
		return asclient.StoreOrders(o.Unstored), nil
	}
	hidden, err := asclient.FindUnraisable(goals, o, err)
	if err != nil {
		return nil, err
	}
	cause := asclient.DescribeObstacles(o)
	for _, partitions := range o.Obstacles {
		for _, tp := range partitions {
			hidden[tp.Topic] = cause
		}
	}
	if len(hidden) == 0 {
		return nil, nil
	}
	return d.GiveUpElections(ctx, hidden)
}
