package asclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/elections"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Clients ignore a leader whose epoch is lower than an epoch that they know, so Kafka's epochs must exceed this cluster's. A
// consumer sees a truncation if a record that it has read gets a higher epoch at Kafka, so the elections must follow the copy.

// electionTime is how long elections may interrupt the copy, whose open transactions could otherwise time out.
const electionTime = 20 * time.Second

var errTooManyElections = fmt.Errorf("an epoch here has risen to more than %d above Kafka's", writeback.MaxElections)

// ElectionGoals lists the partitions whose epochs the operation raises.
func (d *Copier) ElectionGoals(epochOf func(tasks.Part) types.LeaderEpoch) (goals []elections.Goal) {
	for _, p := range d.Parts {
		if t := d.Ret.Topic(p.Topic); t.RaisesEpochs {
			goals = append(goals, elections.Goal{
				TopicPartition: p.TopicPartition, TopicID: t.KafkaID, Epoch: epochOf(p), Order: t.Partitions[p.Partition].Order,
			})
		}
	}
	return goals
}

// StoreOrders returns the change that stores the order of some partitions' replicas, which must precede their elections. A
// return that was aborted by force may have left a changed order at Kafka, so the order that it had stored is preferred.
func StoreOrders(present map[types.TopicPartition][]types.BrokerID) running.Change {
	return func(r *meta.Return) {
		aborted := meta.Return{Topics: r.Earlier}
		for tp, order := range present {
			t, earlier := r.Topic(tp.Topic), aborted.Topic(tp.Topic)
			if earlier != nil && earlier.KafkaID == t.KafkaID && int(tp.Partition) < len(earlier.Partitions) {
				stored := earlier.Partitions[tp.Partition].Order
				if slices.Equal(slices.Sorted(slices.Values(stored)), slices.Sorted(slices.Values(order))) {
					order = stored
				}
			}
			t.Partitions[tp.Partition].Order = order
		}
	}
}

// ForgetOrders records that Kafka has the stored orders again.
func ForgetOrders(r *meta.Return) {
	for _, t := range r.Topics {
		for n := range t.Partitions {
			t.Partitions[n].Order = nil
		}
	}
}

// DescribeObstacles returns an error that says why elections could not be held, or nil.
func DescribeObstacles(o elections.Outcome) error {
	var all []error
	for _, obstacle := range slices.Sorted(maps.Keys(o.Obstacles)) {
		var names []string
		for _, tp := range o.Obstacles[obstacle] {
			names = append(names, tp.String())
		}
		cause := fmt.Sprintf("%s %s", obstacle, phrase.Names(names))
		if obstacle == elections.Reassigning {
			cause += " (let that end, or cancel it with `kafka-reassign-partitions.sh --cancel`)"
		}
		all = append(all, errors.New(cause))
	}
	return errors.Join(all...)
}

// RestoreOrders gives Kafka's replicas the order that they had before the elections. If that is not possible, it returns notes
// for the operator.
func (d *Copier) RestoreOrders(ctx context.Context) (o elections.Outcome, notes []string, err error) {
	goals := slices.DeleteFunc(d.ElectionGoals(func(tasks.Part) types.LeaderEpoch { return 0 }),
		func(g elections.Goal) bool { return g.Order == nil })
	o, err = elections.Finish(ctx, d.Kafka, goals)
	if err == nil && len(o.Unstored) > 0 { // somebody has reassigned these partitions, which keep their new replicas
		goals = slices.DeleteFunc(goals, func(g elections.Goal) bool { return o.Unstored[g.TopicPartition] != nil })
		o, err = elections.Finish(ctx, d.Kafka, goals)
	}
	delete(o.Obstacles, elections.Missing)
	failure := DescribeObstacles(o)
	if running.IsForbidden(err) {
		failure = err
	} else if err != nil {
		return o, nil, err
	}
	if failure != nil {
		notes = []string{fmt.Sprintf("The replicas at Kafka could not all get their order back: %v. Restore the following.", failure)}
		notes = append(notes, writeback.StoredOrders(d.Ret)...)
	}
	return o, notes, nil
}

// GiveUpElections restores the order of Kafka's replicas, and returns the change with which the operation continues without elections.
func (d *Copier) GiveUpElections(ctx context.Context, cause error) (running.Change, error) {
	_, notes, err := d.RestoreOrders(ctx)
	if err != nil {
		return nil, err
	}
	return func(r *meta.Return) {
		ForgetOrders(r)
		for i := range r.Topics {
			r.Topics[i].RaisesEpochs = false
		}
		running.CancelHandover(r) // the handover must begin again, and hide the epochs
		message := fmt.Sprintf("Kafka's leader epochs could not be raised, so running clients may need a restart: %v.", cause)
		findings.Record(r, findings.HiddenEpochs, slices.Insert(notes, 0, message)...)
	}, nil
}

// approachEpochs raises each of Kafka's leader epochs toward the epoch of the first record that the last round has left to
// copy. Unless all epochs were there already, it returns a change to store or a reason to wait.
func (d *Return) approachEpochs(ctx context.Context, round tasks.Report) (next running.Change, waiting, err error) {
	uncopied := map[types.TopicPartition]types.LeaderEpoch{}
	for _, r := range round.Results {
		uncopied[r.TopicPartition] = r.UncopiedEpoch
	}
	goals := d.ElectionGoals(func(p tasks.Part) types.LeaderEpoch { return uncopied[p.TopicPartition] })
	o, err := elections.Approach(ctx, d.Kafka, goals, electionTime)
	isTooFar := func(g elections.Goal) bool {
		atKafka, isKnown := o.Epochs[g.TopicPartition]
		return isKnown && g.Epoch-atKafka > writeback.MaxElections
	}
	if err == nil && slices.ContainsFunc(goals, isTooFar) {
		err = errTooManyElections
	}
	if running.IsForbidden(err) || errors.Is(err, errTooManyElections) {
		next, err = d.GiveUpElections(ctx, err)
		return next, nil, err
	}
	if err != nil {
		return nil, nil, err
	}
	hasPassed, err := d.passKafka(ctx, o.Epochs)
	switch {
	case err != nil:
		return nil, nil, err
	case len(o.Unstored) > 0:
		return StoreOrders(o.Unstored), nil, nil
	case o.Rounds > 0 || hasPassed:
		return nil, errors.New("elections are raising Kafka's leader epochs"), nil
	case len(o.Obstacles) > 0:
		return nil, fmt.Errorf("the leader epochs at Kafka cannot be raised yet: %w", DescribeObstacles(o)), nil
	}
	return nil, nil, nil
}

// passKafka raises each local leader epoch that is below Kafka's, so that new records do not get a higher epoch at Kafka than
// they have here.
func (d *Return) passKafka(
	ctx context.Context, epochs map[types.TopicPartition]types.LeaderEpoch,
) (changed bool, err error) {
	err = d.Env.CommitAll(ctx, func(image *meta.Image) (plans []meta.Plan, _ error) {
		for _, p := range d.Parts {
			atKafka := epochs[p.TopicPartition]
			if rec, _ := image.Partition(p.ID, p.Partition); rec != nil && atKafka > rec.LeaderEpoch {
				id := meta.PartitionID{Topic: p.ID, Number: p.Partition}
				plans = append(plans, control.RaiseEpoch(image, id, atKafka+1, d.Env.Node.Me())...)
			}
		}
		changed = changed || len(plans) > 0
		return plans, nil
	})
	return changed, err
}

// passAfterFailedCutover raises the local leader epochs above the epochs that a failed cutover has given Kafka, before many
// records are written here. An error is to be expected, because Kafka may be the reason why the cutover failed.
func (d *Return) passAfterFailedCutover(ctx context.Context) error {
	if !slices.ContainsFunc(d.Ret.Topics, func(t meta.ReturnTopic) bool { return t.RaisesEpochs }) {
		return nil
	}
	kafka, err := d.Env.DialWriter(d.Ret.Bootstrap, d.Ret.ClientConfig, d.Ret.ClusterID)
	if err != nil {
		return err
	}
	defer kafka.Close()
	present, _, err := kafka.Leaderships(ctx, tasks.TopicsOf(d.Parts))
	if err != nil {
		return err
	}
	epochs := map[types.TopicPartition]types.LeaderEpoch{}
	for tp, at := range present {
		epochs[tp] = at.Epoch
	}
	_, err = d.passKafka(ctx, epochs)
	return err
}

// finishEpochs runs after the last write. It raises Kafka's leader epochs above the local epochs of the fence, and restores the
// assignments. It returns a change if replica orders must be stored first.
func (d *Return) finishEpochs(ctx context.Context) (running.Change, error) {
	for {
		goals := d.ElectionGoals(d.epochAfterFence)
		o, err := elections.Finish(ctx, d.Kafka, goals)
		switch {
		case err != nil:
			return nil, err
		case len(o.Unstored) > 0:
			return StoreOrders(o.Unstored), nil
		case len(o.Obstacles) > 0:
			return nil, DescribeObstacles(o)
		}
		hasSameEpoch := func(a, b elections.Goal) bool { return a.Epoch == b.Epoch }
		if slices.EqualFunc(goals, d.ElectionGoals(d.epochAfterFence), hasSameEpoch) { // there was no election here meanwhile
			return nil, nil
		}
	}
}

func (d *Return) epochAfterFence(p tasks.Part) types.LeaderEpoch {
	rec, _ := d.Env.Node.Image().Partition(p.ID, p.Partition)
	if rec == nil {
		return 0
	}
	if !tasks.IsFenced(rec, d.Ret) { // this node's metadata is behind the leader's
		return rec.LeaderEpoch + writeback.CutoverElections
	}
	return rec.LeaderEpoch + 1
}
