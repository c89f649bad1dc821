package tokafka

import (
	"context"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
)

// GuestOrders takes a guest's report, and returns its orders. Any node can be asked.
func (svc *Service) GuestOrders(ctx context.Context, name string, r takeover.Report) (takeover.Orders, error) {
	return svc.guests.Orders(ctx, name, r)
}

// CopiedBelow returns the offset below which all of Kafka's replicas have fetched a partition from the guest of a return in
// progress. It is 0 if this node does not know.
func (svc *Service) CopiedBelow(tp types.TopicPartition) types.Offset {
	return svc.guests.CopiedBelow(tp)
}

// guestLeftovers lists the steps that give Kafka its partitions back after a forced abort, in their order.
func guestLeftovers(ret *meta.Return) []string {
	lines := []string{
		fmt.Sprintf("the guest: stop it, and run `kafka-cluster.sh unregister --id ID` for %d and %d", takeover.Guest, takeover.Spare),
		"each returned partition without a leader: `kafka-leader-election.sh --election-type unclean`",
		"each partition that lists one of those brokers: cancel its reassignment if one adds that broker, and then assign it " +
			"only Kafka's own brokers, with kafka-reassign-partitions.sh",
	}
	if !ret.Prepared {
		lines = append(lines, "any topic whose name ends with "+kafkaadmin.GuestRehearsal{ID: ret.ID}.Ending()+": delete it")
	}
	for _, t := range ret.Topics {
		var assignments [][]types.BrokerID
		for _, p := range t.Partitions {
			if p.Assignment != nil {
				assignments = append(assignments, p.Assignment)
			}
		}
		if len(assignments) > 0 {
			lines = append(lines, fmt.Sprintf("topic %s: the replicas, from partition 0 on, to %v", t.Name, assignments))
		}
	}
	return lines
}
