package asclient

import (
	"cmp"
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/asclient/copytasks"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/sharedsteps"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Copier has the nodes write to Kafka as its clients. A return and a restore both use it.
type Copier struct {
	*sharedsteps.Steps
	// spoiled has the results of the partitions that no task may resume, until the operator has seen the halt.
	spoiled map[types.TopicPartition]tasks.Result
	// differing are the replicas that cannot continue a renumbered copy.
	differing map[types.TopicPartition][]types.BrokerID
}

// NewCopier returns the copier for one version of an operation.
func NewCopier(op *running.Operation) *Copier {
	d := &Copier{spoiled: map[types.TopicPartition]tasks.Result{}}
	d.Steps = sharedsteps.New(op, d.Translate)
	return d
}

// RunCopy is Run for the tasks that read or extend the copy, which another replica than the leader may have to do.
func (d *Copier) RunCopy(ctx context.Context, kind string, parts []tasks.Part) (tasks.Report, error) {
	if kind == copytasks.Copy || kind == copytasks.Verify {
		return d.runInTurns(ctx, kind, parts, nil)
	}
	parts, err := d.chooseReplicas(ctx, kind, parts)
	if err != nil {
		return tasks.Report{}, err
	}
	r, err := d.DispatchTask(ctx, tasks.Task{Kind: kind, Parts: parts, IsWide: kind == copytasks.Drain})
	d.retryOnOtherReplicas(r.Results)
	return r, cmp.Or(err, r.Failure())
}

// RecordResults stores how far each partition is verified, and counts the records that a task has written.
func RecordResults(r *meta.Return, final tasks.Report) {
	for _, res := range final.Results {
		p := &r.Topic(res.Topic).Partitions[res.Partition]
		p.Verified, p.DenseEnd = max(p.Verified, res.Verified), res.DenseEnd
		r.Records += res.Records
	}
}
