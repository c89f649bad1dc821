package driving

import (
	"context"
	"fmt"

	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
)

// applyDeletions deletes at Kafka what was deleted here, and says what it leaves. It runs once the return can no
// longer be aborted.
func (d *returnDriver) applyDeletions(ctx context.Context) (left []string, err error) {
	left, err = deletions.Apply(ctx, d.Kafka, d.Ret)
	switch {
	case err == nil:
		return left, nil
	case d.AcceptsMismatch() && ctx.Err() == nil:
		return append(left, fmt.Sprintf("You accepted that Kafka KEEPS some of what was deleted here: %v.", err)), nil
	}
	return nil, fmt.Errorf("cannot delete at Kafka what was deleted here: %w. Fix that, or add --accept %s to leave it there",
		err, outcome.Mismatch)
}
