package driving

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// abort reopens this cluster first, which needs no Kafka. With restored metadata it writes no records.
func (d *returnDriver) abort(ctx context.Context, restored bool) error {
	if _, err := d.run(ctx, tasks.Unfence, d.fencedParts()); err != nil {
		return err
	}
	if d.ret.Force {
		return d.update(ctx, func(r *meta.Return) { writeback.Advance(r, writeback.PhaseDone) })
	}
	return d.withKafka(ctx, func(ctx context.Context) error { return d.abortAtKafka(ctx, restored) })
}

// endElections restores Kafka's assignments. That can take its epochs above those here, which a later return must not find.
func (d *returnDriver) endElections(ctx context.Context, restored bool) (notes []string, err error) {
	if restored { // Kafka may have been the primary since, and have other preferred leaders
		return nil, nil
	}
	outcome, notes, err := d.restoreOrders(ctx)
	if err == nil {
		_, err = d.passKafka(ctx, outcome.Epochs)
	}
	return notes, err
}

// revertAccess comes first in an abort, because carried ACLs and quotas may deny or throttle the other steps.
func (d *returnDriver) revertAccess(ctx context.Context) error {
	return errors.Join(
		kafkaaccess.RevertACLs(ctx, d.kafka, d.ret.ACLs),
		kafkaaccess.RevertQuotas(ctx, d.kafka, d.ret.Quotas),
		kafkaaccess.RevertGroupSettings(ctx, d.kafka, d.ret.GroupSettings),
	)
}

// refenceKafka puts back the ACL fence that the return has lifted, if there was one.
func (d *returnDriver) refenceKafka(ctx context.Context) error {
	fence := d.sourceFence()
	if fence == nil || !d.ret.LiftFence {
		return nil
	}
	reader, err := d.env.DialWriter(d.rec.Bootstrap, d.rec.ClientConfig, d.ret.ClusterID)
	if err != nil {
		return err
	}
	defer reader.Close()
	return aclfence.Apply(ctx, d.kafka, reader, fence)
}

func (d *returnDriver) abortAtKafka(ctx context.Context, restored bool) error {
	if err := d.settle(ctx, d.awaitRebuildSeen); err != nil {
		return err
	}
	if !restored {
		if err := d.revertAccess(ctx); err != nil {
			return err
		}
	}
	var closed tasks.Report
	var unclosed error
	if d.ret.Prepared && !restored {
		closed, unclosed = d.run(ctx, tasks.Close, d.parts)
	}
	if unclosed != nil && !halts.IsPermanent(unclosed) {
		return unclosed
	}
	unordered, err := d.endElections(ctx, restored)
	if err != nil {
		return err
	}
	if err := d.removeRehearsal(ctx); err != nil {
		return err
	}
	if !d.ret.Prepared {
		if err := d.endProbe(ctx); err != nil {
			return err
		}
	}
	notes, err := d.putBackRebuilt(ctx, restored)
	if err != nil {
		return err
	}
	freed, err := deletions.Freed(ctx, d.kafka, d.ret)
	if err != nil {
		return err
	}
	var kept note.List
	var placed map[string][]meta.PlacedOffset
	if !restored {
		placed, err = d.putBackOffsets(ctx, &kept)
		if err != nil {
			return err
		}
	}
	if err := d.restoreSettings(ctx); err != nil {
		return err
	}
	if !restored {
		if err := d.refenceKafka(ctx); err != nil {
			return err
		}
	}
	return d.update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.Notes = slices.Concat(r.Notes, notes, freed, kept.Messages(), unordered)
		if len(unordered) == 0 {
			forgetOrders(r)
		}
		recordResults(r, closed)
		for i, t := range r.Topics {
			r.Topics[i].Placed = slices.Concat(t.Placed, placed[t.Name])
		}
		if unclosed != nil {
			r.Notes = append(r.Notes, fmt.Sprintf("Padding or an open transaction may remain at Kafka: %v.", unclosed))
		}
	})
}
