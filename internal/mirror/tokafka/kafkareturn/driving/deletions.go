package driving

import (
	"context"
	"fmt"

	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
)

// applyDeletions deletes at Kafka what was deleted here. It runs once the return can no longer be aborted.
func (d *returnDriver) applyDeletions(ctx context.Context) error {
	left, err := deletions.Apply(ctx, d.kafka, d.ret)
	d.shown.remarks.add(left...)
	switch {
	case err == nil:
		return nil
	case d.acceptsMismatch() && ctx.Err() == nil:
		d.shown.remarks.add(fmt.Sprintf("You accepted that Kafka KEEPS some of what was deleted here: %v.", err))
		return nil
	}
	return fmt.Errorf("cannot delete at Kafka what was deleted here: %w. Fix that, or add --accept %s to leave it there",
		err, outcome.Mismatch)
}
