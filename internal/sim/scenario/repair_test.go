package scenario

import (
	"context"

	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// compare lets a follower that has copied compaction gaps check its log (R31). Time stands still in a story, so the
// check runs only when it has nothing to wait for.
func (n *node) compare(leader *node) {
	isUnchecked := func(n *node) bool { return n.in.Partition().Log() != nil && n.in.Partition().Log().Unchecked() }
	if n.want != nil && isUnchecked(n) && !isUnchecked(leader) && n.view().hw >= leader.view().hw {
		n.runTasks()
	}
}

func (f fetching) FetchAt(
	_ context.Context, broker types.BrokerID, p source.FetchPartition,
) (*source.FetchedPartition, *source.FetchAnswer, error) {
	request := replica.Request{Offset: p.Offset, LeaderEpoch: p.CurrentEpoch, LastEpoch: types.NoLeaderEpoch}
	by := asker{f.n.id, f.n.epoch, p.LogStart, p.Check}
	reply, raw, err := f.n.c.byID(broker).read(request, by, int(p.MaxBytes))
	fetched := &source.FetchedPartition{
		Records: raw, LogStart: reply.LogStart, HighWatermark: reply.HighWatermark, LastStable: reply.HighWatermark,
	}
	if reply.Kind == replica.AnswerOutOfRange {
		fetched.Code = source.CodeOffsetOutOfRange
	}
	return fetched, &source.FetchAnswer{}, err
}

// ListOffsets returns the log start, which is all that a check asks for.
func (f fetching) ListOffsets(
	_ context.Context, broker types.BrokerID, queries []source.OffsetQuery,
) (map[types.TopicPartition]source.OffsetAnswer, error) {
	start := source.OffsetAnswer{Offset: f.n.c.byID(broker).view().start}
	return map[types.TopicPartition]source.OffsetAnswer{queries[0].TopicPartition: start}, nil
}
