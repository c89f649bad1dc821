package asguest

import (
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkaadmin/guestreplicas"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/protocol/source"
)

// All returns use the same broker id for their guests, and an operator can take partitions back without the standby. So the
// standby asks Kafka whose they are before it changes anything.

// Claim halts the return or its abort if somebody else has given one of Kafka's brokers a partition that the guest had taken.
// Otherwise an abort first drops the proofs' broker epochs, so that a later attempt does not take its elections for
// somebody else's.
func (d *Return) Claim(ctx context.Context) (running.Change, error) {
	if d.Ret.Phase != meta.ReturnAborting {
		return nil, d.checkNotTakenBack(ctx)
	}
	if len(d.heldTopics()) == 0 {
		return nil, nil
	}
	lost, err := d.findTakenBack(ctx)
	switch {
	case err != nil && !running.IsForbidden(err): // the abort removes the carried ACLs, which may be the cause
		return nil, err
	case len(lost) > 0:
		return nil, twoPrimaries(lost)
	}
	return func(r *meta.Return) {
		for _, t := range r.Topics {
			for n := range t.Partitions {
				t.Partitions[n].ProvedBy = nil
			}
		}
	}, nil
}

func (d *Return) checkNotTakenBack(ctx context.Context) error {
	lost, err := d.findTakenBack(ctx)
	if len(lost) > 0 {
		return twoPrimaries(lost)
	}
	return err
}

func twoPrimaries(lost []types.TopicPartition) error {
	return halts.Errorf(meta.HaltInterference, "somebody has taken %s back from the guest, so there are two primaries, and Kafka "+
		"may have records that this cluster lacks. Find out which cluster the applications use. Then abort the return with --force, "+
		"which changes nothing at Kafka and lists what is left to do there", guestreplicas.Names(lost))
}

// heldTopics names the topics with a partition that only the guest may lead. The return itself gives back those that have been
// deleted here, but a follower deletes them.
func (d *Return) heldTopics() (topics []string) {
	if d.Ret.Phase.IsCommitted() {
		return nil
	}
	image := d.Env.Node.Image()
	for _, t := range d.Ret.Topics {
		if _, exists := image.Topic(t.ID); (exists || d.Ret.IsFollower) && slices.ContainsFunc(t.Partitions, isHeld) {
			topics = append(topics, t.Name)
		}
	}
	return topics
}

func isHeld(p meta.ReturnPartition) bool { return p.ProvedIn > 0 && len(p.ProvedBy) > 0 }

func (d *Return) findTakenBack(ctx context.Context) ([]types.TopicPartition, error) {
	topics := d.heldTopics()
	if len(topics) == 0 {
		return nil, nil
	}
	at, err := d.Kafka.Assignments(ctx, topics)
	return takenBack(d.Ret, at), err
}

// takenBack ignores metadata that is older than a partition's proof.
func takenBack(plan *meta.Return, at source.Assignments) (lost []types.TopicPartition) {
	for tp, l := range at.Partitions {
		t := guestreplicas.PlanOf(plan, tp)
		if t == nil || t.KafkaID != l.TopicID {
			continue
		}
		p, isKafkas := t.Partitions[tp.Partition], guestreplicas.IsLedByKafka(l) || !slices.Contains(l.Replicas, takeover.Guest)
		if isHeld(p) && l.Epoch >= p.ProvedIn && isKafkas {
			lost = append(lost, tp)
		}
	}
	slices.SortFunc(lost, host.ComparePartitions)
	return lost
}

// guestsPartitions reports whether a temporary broker has one of a plan's partitions, and lists those that another return has taken.
func guestsPartitions(plan *meta.Return, at source.Assignments) (hasOwn bool, foreign []types.TopicPartition) {
	for tp, l := range at.Partitions {
		switch {
		case guestreplicas.PlanOf(plan, tp) != nil:
			hasOwn = hasOwn || slices.ContainsFunc(l.Replicas, takeover.IsTemporary)
		case guestreplicas.StateOf(l).IsTaken() && !kafkaadmin.IsGuestRehearsal(tp.Topic):
			foreign = append(foreign, tp)
		}
	}
	slices.SortFunc(foreign, host.ComparePartitions)
	return hasOwn, foreign
}

// checkNoOtherReturn comes before a return's first takeover. Its guest would keep that of the other return from registering.
func (d *Return) checkNoOtherReturn(ctx context.Context) error {
	if d.Mirror.Return.Prepared {
		return nil
	}
	at, err := d.Kafka.Assignments(ctx, nil)
	if _, foreign := guestsPartitions(d.Mirror.Return, at); len(foreign) > 0 {
		return halts.Outdatedf("the guest of another return has taken %s at Kafka; finish or abort that return first",
			guestreplicas.Names(foreign))
	}
	return err
}

// isGuestOfOthers reports whether an abort must leave the guest's registration alone, because it may be that of another return.
func (d *Return) isGuestOfOthers(ctx context.Context) (bool, error) {
	at, err := d.Kafka.Assignments(ctx, nil)
	hasOwn, foreign := guestsPartitions(d.Mirror.Return, at)
	isKeptOut := !d.Mirror.Return.Prepared && d.desk.isKeptOut()
	return !hasOwn && (len(foreign) > 0 || isKeptOut), err
}
