package driving

import (
	"context"
	"time"

	"tidemark/internal/mirror/tokafka/kafkareturn/running"
)

// tidyingInPause is how much longer clients wait if that spares them a disturbance at Kafka right after their move.
const tidyingInPause = 4 * time.Second

// afterTidying runs a step once the way has done its last work at Kafka, or has left that for later because of a limit.
func (d *returnDriver) afterTidying(limit time.Duration, next running.Step) running.Step {
	return func(ctx context.Context) error {
		change, err := d.way.Tidy(ctx, limit)
		switch {
		case err != nil:
			return err
		case change != nil:
			return d.Update(ctx, change)
		}
		return next(ctx)
	}
}
