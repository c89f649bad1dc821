package asclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/elections"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Clients ignore a leader whose epoch is lower than an epoch that they know, so Kafka's epochs must exceed this cluster's. A
// consumer sees a truncation if a record that it has read gets a higher epoch at Kafka, so the elections must follow the copy.
// They make the epochs equal before the fence, which most clients accept. The rest can follow once the clients have left, so the
// pause needs none.

// electionTime is how long elections may interrupt the copy, whose open transactions could otherwise time out.
const electionTime = 20 * time.Second

var errTooManyElections = fmt.Errorf("an epoch here has risen to more than %d above Kafka's", writeback.MaxElections)

// Elector returns the one that all drivers of the operation on this node share.
func (d *Copier) Elector() *elections.Elector { return running.Remember[elections.Elector](d.Progress) }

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
	for i := range r.Topics {
		forgetOrdersOf(&r.Topics[i])
	}
}

func forgetOrdersOf(t *meta.ReturnTopic) {
	for n := range t.Partitions {
		t.Partitions[n].Order = nil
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
	if len(o.Rejected) > 0 {
		all = append(all, o.Rejected[slices.MinFunc(slices.Collect(maps.Keys(o.Rejected)), host.ComparePartitions)])
	}
	return errors.Join(all...)
}

// RestoreOrders gives Kafka's replicas the order that they had before the elections. If that is not possible, it returns notes
// for the operator.
func (d *Copier) RestoreOrders(ctx context.Context) (o elections.Outcome, notes []string, err error) {
	return d.restoreOrdersOf(ctx, func(string) bool { return true })
}

func (d *Copier) restoreOrdersOf(ctx context.Context, isMeant func(topic string) bool) (o elections.Outcome, notes []string, err error) {
	goals := slices.DeleteFunc(d.ElectionGoals(func(tasks.Part) types.LeaderEpoch { return 0 }),
		func(g elections.Goal) bool { return !isMeant(g.Topic) })
	o, err = d.finishStored(ctx, d.Kafka, goals)
	delete(o.Obstacles, elections.Missing)
	for _, rejection := range o.Rejected {
		if err == nil && !running.IsForbidden(rejection) {
			return o, nil, rejection
		}
	}
	failure := DescribeObstacles(o)
	if running.IsForbidden(err) {
		failure = err
	} else if err != nil {
		return o, nil, err
	}
	if failure != nil {
		meant := slices.DeleteFunc(slices.Clone(d.Ret.Topics), func(t meta.ReturnTopic) bool { return !isMeant(t.Name) })
		notes = describeUnordered(failure, &meta.Return{Topics: meant})
	}
	return o, notes, nil
}

func describeUnordered(cause error, ret *meta.Return) []string {
	first := fmt.Sprintf("The replicas at Kafka could not all get their order back: %v. Restore the following.", cause)
	return slices.Insert(writeback.StoredOrders(ret), 0, first)
}

// finishStored is Finish for the partitions that have had elections. One that somebody has reassigned keeps its new replicas.
func (d *Copier) finishStored(ctx context.Context, kafka elections.Kafka, goals []elections.Goal) (elections.Outcome, error) {
	goals = slices.DeleteFunc(goals, func(g elections.Goal) bool { return g.Order == nil })
	o, err := d.Elector().Finish(ctx, kafka, goals)
	if err != nil || len(o.Unstored) == 0 {
		return o, err
	}
	goals = slices.DeleteFunc(goals, func(g elections.Goal) bool { return o.Unstored[g.TopicPartition] != nil })
	return d.Elector().Finish(ctx, kafka, goals)
}

// approachEpochs raises each of Kafka's leader epochs to the epoch of the first record that the last round has left to
// copy. Unless all epochs were there already, it returns a change to store or a reason to wait.
func (d *Return) approachEpochs(ctx context.Context, round tasks.Report) (running.Advance, error) {
	uncopied := map[types.TopicPartition]types.LeaderEpoch{}
	for _, r := range round.Results {
		uncopied[r.TopicPartition] = r.UncopiedEpoch
	}
	goals := d.ElectionGoals(func(p tasks.Part) types.LeaderEpoch { return uncopied[p.TopicPartition] })
	o, err := d.Elector().Approach(ctx, d.Kafka, goals, electionTime)
	hidden, err := FindUnraisable(goals, o, err)
	for _, g := range goals {
		if atKafka, isKnown := o.Epochs[g.TopicPartition]; isKnown && g.Epoch-atKafka > writeback.MaxElections {
			hidden[g.Topic] = errTooManyElections
		}
	}
	if len(hidden) > 0 {
		next, err := d.GiveUpElections(ctx, hidden)
		return running.Advance{Change: next}, err
	}
	if err != nil {
		return running.Advance{}, err
	}
	hasPassed, err := d.raiseHere(ctx, o.Epochs, func(here, atKafka types.LeaderEpoch) types.LeaderEpoch {
		if atKafka > here || here == atKafka+1 && !o.IsUnfinished && len(o.Obstacles) == 0 {
			return atKafka + d.Elector().Step() // a round that adds two could not reach the next epoch
		}
		return here
	})
	switch {
	case err != nil:
		return running.Advance{}, err
	case len(o.Unstored) > 0:
		return running.Advance{Change: StoreOrders(o.Unstored)}, nil
	case o.Rounds > 0 || hasPassed:
		return running.Advance{Waiting: errors.New("elections are raising Kafka's leader epochs")}, nil
	case len(o.Obstacles) > 0:
		return running.Advance{Waiting: fmt.Errorf("the leader epochs at Kafka cannot be raised yet: %w", DescribeObstacles(o))}, nil
	}
	var missing []types.LeaderEpoch
	for _, g := range d.ElectionGoals(d.epochBeforeFence) {
		missing = append(missing, g.Epoch-o.Epochs[g.TopicPartition])
	}
	return running.Advance{IsDone: true, Rest: d.Elector().Estimate(missing)}, nil
}

// passKafka raises each local leader epoch that is below Kafka's, so that new records do not get a higher epoch at Kafka than
// they have here.
func (d *Return) passKafka(
	ctx context.Context, epochs map[types.TopicPartition]types.LeaderEpoch,
) (changed bool, err error) {
	return d.raiseHere(ctx, epochs, func(here, atKafka types.LeaderEpoch) types.LeaderEpoch {
		if atKafka > here {
			return atKafka + 1
		}
		return here
	})
}

// raiseHere raises the local leader epochs of the partitions whose epochs at Kafka are known.
func (d *Return) raiseHere(
	ctx context.Context, epochs map[types.TopicPartition]types.LeaderEpoch, to func(here, atKafka types.LeaderEpoch) types.LeaderEpoch,
) (changed bool, err error) {
	err = d.Env.CommitAll(ctx, func(image *meta.Image) (plans []meta.Plan, _ error) {
		for _, p := range d.Parts {
			atKafka, isKnown := epochs[p.TopicPartition]
			if rec, _ := image.Partition(p.ID, p.Partition); rec != nil && isKnown {
				id := meta.PartitionID{Topic: p.ID, Number: p.Partition}
				plans = append(plans, control.RaiseEpoch(image, id, to(rec.LeaderEpoch, atKafka), d.Env.Node.Me())...)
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

// finishEpochs runs after the last write. It holds elections only for partitions that have had some here since the last round
// before the fence. It returns a change if replica orders must be stored first.
func (d *Return) finishEpochs(ctx context.Context) (running.Change, error) {
	for {
		goals := d.ElectionGoals(d.epochBeforeFence)
		o, err := d.Elector().Reach(ctx, d.Kafka, goals)
		if err == nil && len(o.Unstored) > 0 {
			return StoreOrders(o.Unstored), nil
		}
		if err = cmp.Or(err, DescribeObstacles(o)); err != nil {
			return nil, err
		}
		hasSameEpoch := func(a, b elections.Goal) bool { return a.Epoch == b.Epoch }
		if slices.EqualFunc(goals, d.ElectionGoals(d.epochBeforeFence), hasSameEpoch) { // there was no election here meanwhile
			return nil, nil
		}
	}
}

// epochBeforeFence returns the highest local leader epoch that a client of the handover can know, which hides the fence's.
func (d *Return) epochBeforeFence(p tasks.Part) types.LeaderEpoch {
	rec, _ := d.Env.Node.Image().Partition(p.ID, p.Partition)
	switch {
	case rec == nil:
		return 0
	case tasks.IsFenced(rec, d.Ret):
		return rec.LeaderEpoch - 1
	}
	return rec.LeaderEpoch
}
