package asguest

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/sharedsteps"
)

type admin struct {
	*sharedsteps.Steps
	failback sharedsteps.Failback
}

// NewAdmin returns the shared steps as a return with a guest takes them.
func NewAdmin(op *running.Operation, failback sharedsteps.Failback) Admin {
	unchanged := func(_ context.Context, o []meta.RestoredOffset) ([]meta.RestoredOffset, error) { return o, nil }
	return &admin{sharedsteps.New(op, unchanged), failback}
}

func (d *admin) Abort(ctx context.Context, restored bool, undo running.UndoCutover) (running.Change, error) {
	if err := d.SettleReturn(ctx); err != nil {
		return nil, err
	}
	return d.PutBack(ctx, restored, undo)
}
