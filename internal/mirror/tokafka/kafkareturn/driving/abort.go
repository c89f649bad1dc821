package driving

import (
	"context"
	"errors"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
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
	if err := d.letRequestsLand(ctx); err != nil {
		return err
	}
	if !restored {
		if err := d.revertAccess(ctx); err != nil {
			return err
		}
	}
	undone, err := d.way.Abort(ctx, restored, d.undoCutover)
	if err != nil {
		return err
	}
	freed, err := deletions.Freed(ctx, d.kafka, d.ret)
	if err != nil {
		return err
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
		undone(r)
		r.Notes = append(r.Notes, freed...)
	})
}
