package host

import (
	"context"
	"time"

	"tidemark/internal/core/meta"
)

// Forks is what a node does for drills: folders that hold a mirror's records by hard
// links, and are no partition of anything until their topics are there. They go with their drill.
type Forks interface {
	// Fork makes one. It is refused if this replica was not in sync in the leader
	// epoch in which the request's facts were taken.
	Fork(ctx context.Context, r ForkRequest) (ForkSize, error)
	// ForksMade makes durable that the forks made so far are there.
	ForksMade() error
	// Prove writes one record with acks=all to a partition led here, and reads it back.
	Prove(ctx context.Context, id meta.PartitionID, key, value []byte, patience time.Duration) error
}
