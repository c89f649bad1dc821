package asclient

import (
	"cmp"
	"context"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/asclient/copytasks"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/sharedsteps"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Return is the way of a return that writes every record to Kafka again, as its client.
type Return struct {
	*Copier
	failback sharedsteps.Failback

	lastRound *roundTime
	isGuarded bool // guardRecords has passed
}

// roundTime is 0 unless the last round has succeeded.
type roundTime struct{ took time.Duration }

// NewReturn returns the way for one version of a return.
func NewReturn(op *running.Operation, failback sharedsteps.Failback) *Return {
	d := &Return{Copier: NewCopier(op), failback: failback, lastRound: running.Remember[roundTime](op.Progress)}
	if d.Ret.HandoverAt == 0 { // the steps of a handover hardly interrupt the rounds, and its clients are waiting
		d.lastRound.took = 0
	}
	d.rememberGuard()
	return d
}

// Claim has nothing to check, because the copy itself notices other writers.
func (d *Return) Claim(context.Context) (running.Change, error) { return nil, nil }

// Drain writes and verifies the last records.
func (d *Return) Drain(ctx context.Context) error {
	_, err := d.RunCopy(ctx, copytasks.Drain, d.Parts)
	return err
}

// Release confirms that Kafka's logs end where the local ones do, and that its leader epochs have reached theirs.
func (d *Return) Release(ctx context.Context) (running.Advance, error) {
	replays, err := d.renumberedReplays(ctx)
	if err != nil {
		return running.Advance{}, err
	}
	final, err := d.RunCopy(ctx, copytasks.Drain, d.Parts) // writes nothing
	if err = cmp.Or(err, d.CheckTopics()); err != nil {
		return running.Advance{}, err
	}
	first, err := d.finishEpochs(ctx)
	if err != nil || first != nil {
		return running.Advance{Change: first}, err
	}
	return running.Advance{IsDone: true, Change: func(r *meta.Return) {
		RecordResults(r, final)
		recordEpochs(r, final)
		for name, replay := range replays {
			r.Topic(name).Replay = replay
		}
	}}, nil
}

// Rejoin has the mirror copy from Kafka again what was written here.
func (d *Return) Rejoin(ctx context.Context) (running.Change, error) {
	return nil, d.FollowKafka(ctx, d.failback)
}

// Halt raises the local leader epochs after a failed cutover, and otherwise writes the postponed settings when they are due.
func (d *Return) Halt(ctx context.Context) error {
	if d.Ret.Phase != meta.ReturnDraining {
		return d.ProtectHalted(ctx)
	}
	if err := d.passAfterFailedCutover(ctx); err != nil {
		d.Env.Logger.Warn("cannot compare the leader epochs with Kafka's", "mirror", d.Mirror.Name, "err", err)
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
