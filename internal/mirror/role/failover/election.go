package failover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/mirror/host"
)

// electionPending marks an error that an election in this cluster may end: a broker did not
// respond, or a partition has no leader.
type electionPending struct{ error }

func (e electionPending) Unwrap() error { return e.error }

const electionPoll = 250 * time.Millisecond

// afterElections repeats a step that needs every leader until the elections in its way are over.
func afterElections(ctx context.Context, step func() error) error {
	began := clock.Now(ctx)
	for try := 1; ; try++ {
		err := step()
		if !errors.As(err, new(electionPending)) {
			return err
		}
		// A broker that hangs can use up the time in the first attempt.
		if waited := clock.Since(ctx, began); try > 1 && waited > failoverPatience || !host.Sleep(ctx, electionPoll) {
			return fmt.Errorf("%w; a consistent failover needs every leader and waited %s for an election: see `tidemark cluster status` and try again, or select other topics with --topic",
				err, waited.Round(time.Second))
		}
	}
}
