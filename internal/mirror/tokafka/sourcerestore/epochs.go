package sourcerestore

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/asclient"
	"tidemark/internal/mirror/tokafka/elections"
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
	o, err := elections.Finish(ctx, d.Kafka, goals)
	switch {
	case running.IsForbidden(err):
		return d.GiveUpElections(ctx, err)
	case err != nil:
		return nil, err
	case len(o.Unstored) > 0:
		return asclient.StoreOrders(o.Unstored), nil
	case len(o.Obstacles) > 0:
		return d.GiveUpElections(ctx, asclient.DescribeObstacles(o))
	}
	return nil, nil
}
