package driving

import (
	"context"

	"tidemark/internal/mirror/tokafka/kafkareturn/running"
)

// afterTidying runs a step once the way has done what it has kept out of the pause.
func (d *returnDriver) afterTidying(next running.Step) running.Step {
	return func(ctx context.Context) error {
		change, err := d.way.Tidy(ctx)
		switch {
		case err != nil:
			return err
		case change != nil:
			return d.Update(ctx, change)
		}
		return next(ctx)
	}
}
