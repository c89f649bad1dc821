package driving

import (
	"cmp"
	"context"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// clientReturn is the way of a return that writes every record to Kafka again, as its client.
type clientReturn struct {
	*copier
	failback Failback

	lastRound time.Duration // 0 unless the last round has succeeded
	isGuarded bool          // guardRecords has passed
}

// NewReturn returns the way for one version of a return.
func NewReturn(op *operation, failback Failback) *clientReturn {
	return &clientReturn{copier: newCopier(op), failback: failback}
}

// Rehearse tries each rebuild. The preview has named what cannot be rehearsed.
func (d *clientReturn) Rehearse(ctx context.Context) error {
	_, err := d.rehearseReplacing(ctx, d.ret.Topics)
	return err
}

// Drain writes and verifies the last records.
func (d *clientReturn) Drain(ctx context.Context) error {
	_, err := d.runCopy(ctx, tasks.Drain, d.parts)
	return err
}

// Release confirms that Kafka's logs end where the local ones do, and holds the last elections.
func (d *clientReturn) Release(ctx context.Context) (advance, error) {
	replays, err := d.renumberedReplays(ctx)
	if err != nil {
		return advance{}, err
	}
	final, err := d.runCopy(ctx, tasks.Drain, d.parts) // writes nothing
	if err = cmp.Or(err, d.checkTopics()); err != nil {
		return advance{}, err
	}
	first, err := d.finishEpochs(ctx)
	if err != nil || first != nil {
		return advance{Change: first}, err
	}
	return advance{IsDone: true, Change: func(r *meta.Return) {
		forgetOrders(r)
		recordResults(r, final)
		recordEpochs(r, final)
		for name, replay := range replays {
			r.Topic(name).Replay = replay
		}
	}}, nil
}

// Halt raises the local leader epochs after a failed cutover, and otherwise writes the postponed settings when they are due.
func (d *clientReturn) Halt(ctx context.Context) error {
	if d.ret.Phase != meta.ReturnDraining {
		return d.protectHalted(ctx)
	}
	if err := d.passAfterFailedCutover(ctx); err != nil {
		d.env.Logger.Warn("cannot compare the leader epochs with Kafka's", "mirror", d.rec.Name, "err", err)
	}
	return nil
}

// recordEpochs notes Kafka's leader epochs. They distinguish the returned records from others that Kafka may write at
// the same offsets after a loss. The task must have begun after the last write.
func recordEpochs(r *meta.Return, final tasks.Report) {
	for _, res := range final.Results {
		p := &r.Topic(res.Topic).Partitions[res.Partition]
		p.NextEpoch = max(p.NextEpoch, res.NextEpoch)
	}
}
