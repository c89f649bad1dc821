package asguest

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin/guestreplicas"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Prepare gives Kafka the topics and their settings, and has the guest truncate all replicas. Its change stores the proofs,
// after which the replicas get records.
func (d *Return) Prepare(ctx context.Context) (running.Change, error) {
	d.desk.withdrawOffer()
	unproved := slices.DeleteFunc(slices.Clone(d.Parts), func(p tasks.Part) bool {
		return d.Ret.Topic(p.Topic).Partitions[p.Partition].ProvedIn > 0
	})
	if len(unproved) == 0 {
		return d.Steps.Prepare(ctx)
	}
	if err := d.await(ctx, func(report) verdict { return verdict{isDone: true} }); err != nil {
		return nil, err
	}
	if err := d.checkNoOtherReturn(ctx); err != nil {
		return nil, err
	}
	if err := d.rehearseTakeover(ctx); err != nil {
		return nil, err
	}
	prepared, err := d.Steps.Prepare(ctx)
	if err != nil {
		return nil, err
	}
	next, kafkaIDs := d.Ret.Clone(), map[string]types.TopicID{}
	prepared(next)
	for _, p := range unproved {
		kafkaIDs[p.Topic] = next.Topic(p.Topic).KafkaID
	}
	place := func() error { return guestreplicas.Place(ctx, d.Kafka, d.Ret, tasks.PartitionsIn(unproved)) }
	if err := halts.Await(ctx, place); err != nil {
		return nil, err
	}
	d.desk.offer(d.Mirror.Return, kafkaIDs, d.rehearsedBy)
	proofs, err := d.awaitProofs(ctx, unproved, kafkaIDs)
	if err != nil {
		return nil, err
	}
	return func(r *meta.Return) {
		prepared(r)
		for tp, proof := range proofs {
			p := &r.Topic(tp.Topic).Partitions[tp.Partition]
			p.Assignment, p.ProvedBy, p.ProvedIn = proof.Replicas, proof.BrokerEpochs, proof.Epoch
		}
	}, nil
}

// awaitProofs takes all proofs from one report, because a proof lapses with the guest's registration or leader epoch. It fails
// if another guest replaces the one that has rehearsed, or once it has stored the log starts for which the guest is waiting.
func (d *Return) awaitProofs(
	ctx context.Context, parts []tasks.Part, kafkaIDs map[string]types.TopicID,
) (map[types.TopicPartition]takeover.Proof, error) {
	proofs := map[types.TopicPartition]takeover.Proof{}
	starts := map[types.TopicPartition]types.Offset{}
	var replaced error
	err := d.await(ctx, func(r report) verdict {
		if d.rehearsedBy != 0 && r.BrokerEpoch != d.rehearsedBy {
			replaced = errors.New("the guest has registered again since its rehearsal")
			return verdict{isDone: true}
		}
		var sum tally
		for _, p := range parts {
			t := r.topic(p.Topic, kafkaIDs[p.Topic])
			proof := t.Proofs[p.Partition]
			proofs[p.TopicPartition] = proof
			sum.add(p.TopicPartition, proof.Exists() && proof.Epoch > 0, t.Obstacles[p.Partition])
			start, plan := t.Obstacles[p.Partition].LogStart, d.Ret.Topic(p.Topic) // a rehearsal's topic has no plan
			if plan != nil && start > plan.Partitions[p.Partition].KafkaStart {
				starts[p.TopicPartition] = start
			}
		}
		if len(starts) > 0 {
			return verdict{isDone: true}
		}
		return sum.verdict()
	})
	if len(starts) > 0 {
		return nil, cmp.Or(d.storeStarts(ctx, starts), errors.New("a replica at Kafka has a higher log start than the plan had"))
	}
	return proofs, cmp.Or(err, replaced)
}

func (d *Return) storeStarts(ctx context.Context, starts map[types.TopicPartition]types.Offset) error {
	return d.Update(ctx, func(r *meta.Return) {
		for tp, start := range starts {
			r.Topic(tp.Topic).Partitions[tp.Partition].KafkaStart = start
		}
	})
}
