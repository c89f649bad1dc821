package host

import (
	"context"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Sleep waits for d or until ctx ends, and reports whether it waited to the end.
func Sleep(ctx context.Context, d time.Duration) bool {
	return clock.Sleep(ctx, d) == nil
}

// RunTimeout is how long a verb waits for a mirror's run, which begins just after the node.
const RunTimeout = 5 * time.Second

// AwaitRun polls find until the named mirror runs on this node. It returns nil on timeout.
func AwaitRun[T any](ctx context.Context, find func(name string) *T, name string) *T {
	ctx, cancel := clock.WithTimeout(ctx, RunTimeout)
	defer cancel()
	for {
		if r := find(name); r != nil || !Sleep(ctx, 10*time.Millisecond) {
			return r
		}
	}
}

// ServingTimeout is how long a failover waits until promoted partitions answer clients.
const ServingTimeout = 30 * time.Second

// AwaitServing waits until the shard has taken the promoted record and answers clients.
func AwaitServing(ctx context.Context, part Partition, epoch types.LeaderEpoch) error {
	for wait := time.Millisecond; ; wait = min(wait+wait/4, 50*time.Millisecond) {
		have, err := part.LeaderEpoch()
		if err == nil && have >= epoch {
			return nil
		}
		if !Sleep(ctx, wait) {
			if err == nil {
				err = ctx.Err()
			}
			return err
		}
	}
}

// partitionsPerTimeout is the number of partitions that a plain timeout allows for.
const partitionsPerTimeout = 20_000

// ForSize extends the timeout of work that covers all partitions of a large cluster.
func ForSize(image *meta.Image, timeout time.Duration) time.Duration {
	return timeout * time.Duration(1+image.PartitionCount()/partitionsPerTimeout)
}
