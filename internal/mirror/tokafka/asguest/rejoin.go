package asguest

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/timeline"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Rejoin has the mirror continue at the end of the local logs, because Kafka has the same batches.
// A topic that has another id there gets that id here too.
func (d *Return) Rejoin(ctx context.Context) (running.Change, error) {
	if err := d.FollowKafka(ctx, d.failBackWhole); err != nil {
		return nil, err
	}
	var continued []string
	var failure error
	for _, t := range d.Ret.Topics {
		if t.Recopy && d.CanContinue(t.Name) {
			continued = append(continued, t.Name)
		} else if t.Recopy {
			failure = fmt.Errorf("the nodes have no copy of %s, or the cluster's upgrade is not finished", t.Name)
		}
	}
	if len(continued) > 0 {
		failure = errors.Join(failure, d.svc.continueCopies(ctx, d.Mirror.Name, continued))
	}
	if failure == nil || ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return func(r *meta.Return) {
		findings.Record(r, findings.Recopied, "Some topics are mirrored again from their start: "+phrase.Brief(failure.Error())+".")
	}, nil
}

// failBackWhole marks the logs so that their failback truncates nothing. It rejects the preview of a leader that has
// not seen the mark, because its plan would roll the stay back.
func (d *Return) failBackWhole(ctx context.Context, mirror string, r status.FailbackRequest) (status.Preview, error) {
	if !r.DryRun {
		return d.failback(ctx, mirror, r)
	}
	isReplaced := func(p tasks.Part) bool { return d.Ret.Topic(p.Topic).Recopy }
	if _, err := d.Run(ctx, tasks.MarkFollowed, slices.DeleteFunc(slices.Clone(d.FencedParts()), isReplaced)); err != nil {
		return status.Preview{}, err
	}
	preview, err := d.failback(ctx, mirror, r)
	if err != nil {
		return preview, err
	}
	shared := []string{core.RelationEmpty, timeline.Behind.String(), timeline.Equal.String()}
	for _, p := range preview.Partitions {
		if p.Refused == "" && !slices.Contains(shared, p.Relation) {
			return preview, fmt.Errorf("the leader of %s-%d does not know yet that Kafka has its records", p.Topic, p.Partition)
		}
	}
	return preview, nil
}
