package copier

import (
	"context"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// findLocalStarts records where each partition's tiered storage ends. It only
// selects a lane, so a failure leaves the partition in its usual one.
func findLocalStarts(ctx context.Context, client host.Source, broker types.BrokerID, list []*looked, starts host.SourceOffsets) {
	if _, ok := client.(host.KafkaSource); !ok {
		return // the simulator has no tiered storage
	}
	local, err := host.ListAt(ctx, client, broker, queriesOf(list), source.EarliestLocal)
	for _, k := range list {
		if a := local[k.c.tp]; err == nil && a.Code == 0 && a.Offset > starts[k.c.tp].Offset {
			k.leader.localStart = a.Offset
		}
	}
}

// lane selects the connection for a fetch at an offset. Kafka holds a whole
// response while it reads from tiered storage, so those reads share one extra
// lane. The local log start keeps moving; a partition stays there until it has caught up.
func (c *Copier) lane(leader *sourceLeader, offset types.Offset) int {
	lanes := c.link.Settings().FetchersPerSource
	if offset < leader.localStart {
		leader.backfilling.Store(true)
	} else if seen := c.seen.Load(); seen != nil && offset >= seen.end {
		leader.backfilling.Store(false)
	}
	if leader.backfilling.Load() {
		return int(max(lanes, 1))
	}
	return c.set.lanesTo(leader.broker).pick(c.tp, c.route.lagging)
}
