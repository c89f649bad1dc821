package asclient

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/elections"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// tidyMs is how long Tidy is retried after its first failure. The standby does not mirror Kafka meanwhile.
const tidyMs = types.Millis(60_000)

// arrivalMs lets the clients that have been moved write their backlogs. An election before that would prolong their pause.
const arrivalMs = types.Millis(5000)

// mostInPause limits the partitions whose elections clients wait for. The estimate knows only the controller's speed, and the
// brokers take much longer to apply thousands of elections.
const mostInPause = 200

type tidyFailure struct{ at types.Millis }

type tidyAttempt struct{ isMade bool }

// patientElections awaits the response to a change of leaders beyond its caller's deadline. The next step would have to wait
// longer for a write whose outcome is unknown.
type patientElections struct {
	elections.Kafka
	ctx context.Context
}

func (k patientElections) ChangeLeaders(
	_ context.Context, controller types.BrokerID, changes []source.LeaderChange,
) (map[types.TopicPartition]error, error) {
	return k.Kafka.ChangeLeaders(k.ctx, controller, changes)
}

// lastElections returns by how much Kafka's epochs must exceed those before the fence.
func (d *Return) lastElections() types.LeaderEpoch {
	if d.Ret.HandoverAt > 0 { // it has hidden the fence's epoch
		return writeback.CutoverElections - 1
	}
	return writeback.CutoverElections
}

// takeTurnInPause allows one attempt while clients wait, if this node has measured that its elections fit a limit.
func (d *Return) takeTurnInPause(partitions int, limit time.Duration) bool {
	attempt := running.Remember[tidyAttempt](d.Progress)
	// Even after a handover, a partition that has its preferred leader needs two.
	estimate := d.Elector().Estimate(slices.Repeat([]types.LeaderEpoch{writeback.CutoverElections}, partitions))
	isAllowed := !attempt.isMade && partitions <= mostInPause && estimate > 0 && estimate <= limit
	attempt.isMade = true
	return isAllowed
}

// Tidy raises Kafka's leader epochs above those that clients know, and restores the assignments. Java's share consumer and
// librdkafka 2.4 to 2.7 accept another leader only with a higher epoch. Kafka is the primary, so it waits for no replica. Like any
// election, these can lose a write with acks=1, so they precede the clients' move if they fit the limit.
func (d *Return) Tidy(ctx context.Context, limit time.Duration) (running.Change, error) {
	goals := d.ElectionGoals(func(p tasks.Part) types.LeaderEpoch { return d.epochBeforeFence(p) + d.lastElections() })
	goals = slices.DeleteFunc(goals, func(g elections.Goal) bool { return g.Order == nil })
	if len(goals) == 0 || limit > 0 && !d.takeTurnInPause(len(goals), limit) {
		return nil, nil
	}
	if limit == 0 && d.Ret.HandoverAt > 0 {
		host.Sleep(ctx, mirrorconfig.Duration(max(0, d.Ret.OpenedAt+arrivalMs-d.Env.Node.Now())))
	}
	kafka := patientElections{Kafka: d.Kafka, ctx: ctx}
	if limit > 0 { // the estimate can be wrong
		var cancel context.CancelFunc
		ctx, cancel = clock.WithTimeout(ctx, 2*limit)
		defer cancel()
	}
	var notes, unraised []string
	o, err := d.finishStored(ctx, kafka, slices.Clone(goals))
	for _, g := range goals {
		if o.Epochs[g.TopicPartition] < g.Epoch {
			unraised = append(unraised, g.Topic)
		}
	}
	if limit > 0 && (err != nil || len(unraised) > 0) {
		return nil, nil
	}
	if _, err = FindUnraisable(goals, o, err); err == nil {
		_, notes, err = d.RestoreOrders(ctx) // of the partitions that could not reach their goals
	}
	if err != nil && limit > 0 {
		return nil, nil
	}
	if err != nil {
		since := running.Remember[tidyFailure](d.Progress)
		since.at = cmp.Or(since.at, d.Env.Node.Now())
		if ctx.Err() != nil || d.Env.Node.Now()-since.at < tidyMs {
			return nil, err
		}
		notes = describeUnordered(err, d.Ret)
	}
	if limit == 0 && d.Ret.HandoverAt > 0 {
		notes = append(notes, "The last elections at Kafka followed the clients' move. Like any election, they can have lost "+
			"a write with acks=1, or doubled one of a producer without idempotence.")
	}
	if len(unraised) > 0 {
		notes = append(notes, "Kafka's leader epochs could not be raised above this cluster's in "+phrase.Names(slices.Compact(unraised))+
			". Restart the share consumers of these topics, and any other client that stands still.")
	}
	return func(r *meta.Return) {
		ForgetOrders(r)
		r.Notes = append(r.Notes, notes...)
	}, nil
}
