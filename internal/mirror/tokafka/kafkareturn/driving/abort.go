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
	if _, err := d.Run(ctx, tasks.Unfence, d.FencedParts()); err != nil {
		return err
	}
	if d.Ret.Force {
		return d.Update(ctx, func(r *meta.Return) { writeback.Advance(r, writeback.PhaseDone) })
	}
	return d.WithKafka(ctx, func(ctx context.Context) error { return d.abortAtKafka(ctx, restored) })
}

// revertAccess comes first in an abort, because carried ACLs and quotas may deny or throttle the other steps.
func (d *returnDriver) revertAccess(ctx context.Context) error {
	return errors.Join(
		kafkaaccess.RevertACLs(ctx, d.Kafka, d.Ret.ACLs),
		kafkaaccess.RevertQuotas(ctx, d.Kafka, d.Ret.Quotas),
		kafkaaccess.RevertGroupSettings(ctx, d.Kafka, d.Ret.GroupSettings),
	)
}

// refenceKafka puts back the ACL fence that the return has lifted, if there was one.
func (d *returnDriver) refenceKafka(ctx context.Context) error {
	fence := d.SourceFence()
	if fence == nil || !d.Ret.LiftFence {
		return nil
	}
	reader, err := d.Env.DialWriter(d.Mirror.Bootstrap, d.Mirror.ClientConfig, d.Ret.ClusterID)
	if err != nil {
		return err
	}
	defer reader.Close()
	return aclfence.Apply(ctx, d.Kafka, reader, fence)
}

func (d *returnDriver) abortAtKafka(ctx context.Context, restored bool) error {
	if err := d.LetRequestsLand(ctx); err != nil {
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
	freed, err := deletions.Freed(ctx, d.Kafka, d.Ret)
	if err != nil {
		return err
	}
	if err := d.RestoreSettings(ctx); err != nil {
		return err
	}
	if !restored {
		if err := d.refenceKafka(ctx); err != nil {
			return err
		}
	}
	return d.Update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		undone(r)
		r.Notes = append(r.Notes, freed...)
	})
}
