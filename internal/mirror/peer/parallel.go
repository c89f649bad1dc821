package peer

import (
	"context"
	"fmt"
	"log/slog"
	"runtime/debug"

	"tidemark/internal/base/clock"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
)

// partsAtOnce bounds the partitions that a verb works on at one time on a node.
const partsAtOnce = 128

// InParallel runs f for each partition, some at a time, until ctx ends. f gives its outcome in
// out; one that panics is refused, and takes neither the node nor the others with it.
func InParallel(ctx context.Context, logger *slog.Logger, list []host.LedPartition, out []Outcome, f func(i int, l host.LedPartition)) error {
	return clock.Each(ctx, len(list), partsAtOnce, func(i int) {
		defer Guard(logger, list[i].Name, &out[i])
		f(i, list[i])
		Progress(ctx)
	})
}

// InvariantBroken refuses what came upon a broken invariant.
const InvariantBroken core.Reason = "INVARIANT_BROKEN"

// Guard is deferred by work on one partition outside its shard, which has a guard of its own.
// out, if not nil, takes the outcome.
func Guard(logger *slog.Logger, tp types.TopicPartition, out *Outcome) {
	p := recover()
	if p == nil {
		return
	}
	if _, ended := p.(clock.Ended); ended {
		panic(p)
	}
	logger.Error("a partition operation panicked", "partition", tp.String(), "err", p, "stack", string(debug.Stack()))
	if out != nil {
		*out = Outcome{TopicPartition: tp, Reason: InvariantBroken, Detail: fmt.Sprintf("%v; see the broker's log for details", p)}
	}
}
