package host

import (
	"context"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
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

// ForkRequest asks a node for a fork of one of its replicas.
type ForkRequest struct {
	Of meta.PartitionID // the mirror's partition
	// As and Name are the fork's: no topic of them exists yet.
	As   meta.PartitionID
	Name types.TopicPartition
	// To is where the fork ends, Start where it begins at the earliest. In the
	// mirror's leader epoch LeaderEpoch the leader had committed all below To, and the
	// record before To is of LastEpoch.
	To, Start              types.Offset
	LeaderEpoch, LastEpoch types.LeaderEpoch
	// Epoch is the leader epoch that the fork begins in, TimelineID names its history.
	Epoch      types.LeaderEpoch
	TimelineID string
	// Run is the drill's, which was begun at the revision Begun.
	Run   meta.DrillMark
	Begun meta.Revision
}

// Past has earlier states of logs (history.Past, archive.Downloaded).
type Past interface {
	// Fork returns the log directory for a fork with the offsets from start to end, and the function that creates it there.
	Fork(ctx context.Context, id meta.PartitionID, start, end types.Offset) (logDir string, create func(log.Fork) (log.Marked, error), err error)
}

// ForkSize is how many bytes of records a fork shares with its mirror, and how many it copied.
type ForkSize struct{ Linked, Copied int64 }
