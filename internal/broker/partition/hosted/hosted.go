// Package hosted declares how code above the broker works with a node's partitions. Package partition implements it,
// and the mirrors use it.
package hosted

import (
	"context"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

// Partition is one partition of the node.
type Partition interface {
	Name() types.TopicPartition
	// Shard identifies the event loop that runs Do.
	Shard() int
	// Do runs f on the partition's shard and waits for it. f must not block on
	// anything but the partition's own disk.
	Do(ctx context.Context, f func(o Owned) error) error
	// View gives the log as it is now; false if it isn't open.
	View() (log.View, bool)
	// Log gives the open log for reading; nil if it isn't open.
	Log() *log.Log
	// LeaderEpoch gives the epoch in which clients are served, or why they aren't.
	LeaderEpoch() (types.LeaderEpoch, error)
	// Replay appends a batch with acks=all in a leader epoch, and returns its base offset. check, unless nil, runs on the
	// shard, so that no other write gets between it and the append. Its error prevents the append.
	Replay(ctx context.Context, raw []byte, epoch types.LeaderEpoch, check func() error) (types.Offset, error)
}

// Owned is a partition in the hands of its shard, valid only inside Do.
type Owned interface {
	Log() *log.Log
	Record() (*meta.PartitionRecord, meta.Revision)
	// Leading reports R10 without R19.
	Leading() bool
	// MayDelete reports whether this node may remove records permanently, for which it needs its lease (R10).
	MayDelete() bool
	Topic() config.Topic
	// Hold stops or allows answering clients, beside R10 and R19.
	Hold(held bool)
	// AllFetched reports whether every in-sync replica has fetched in the record's leader epoch.
	AllFetched() bool
	// WhenAllFetched has f called once, on the shard, when AllFetched holds.
	WhenAllFetched(f func())
	// CutMade says that the log was cut.
	CutMade()
	// CutOwed reports that committed offsets may lie beyond end, and that clients of a
	// mirror's leader wait until CutFollowed has quoted made.
	CutOwed() (end types.Offset, made uint64, owed bool)
	CutFollowed(made uint64)
	// ReachedPointAt returns when this process, as the leader, truncated the log for a consistent failover, or 0.
	ReachedPointAt() types.Millis
	// Refresh tells whoever counts on the log that it was cut (R1); Do does the same at its end.
	Refresh()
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
