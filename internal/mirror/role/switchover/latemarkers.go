package switchover

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/protocol/source"
)

// When Kafka aborts a stranded transaction, it writes a marker to every partition that the
// transaction has added, even one without its records. The promotion aborts only where there are
// records. The switchover writes a marker to the others before clients arrive, so that the same
// offsets are taken on both clusters and a return need not shift any.

const opWriteMarkers = "write-markers"

// partitionLister is a source that can describe its transactions.
type partitionLister interface {
	OngoingPartitions(ctx context.Context, broker types.BrokerID) (map[types.ProducerID][]types.TopicPartition, error)
}

// lateMarkers names a partition once for each marker that only Kafka would write.
func (s *sides) lateMarkers(ctx context.Context) (list []types.TopicPartition, err error) {
	lister, ok := s.link.Client.(partitionLister)
	if !ok || s.tidemark || len(s.stranded) == 0 {
		return nil, nil
	}
	md, err := s.link.Client.Metadata(ctx, []string{})
	if err != nil {
		return nil, err
	}
	described, err := askEach(ctx, md.Brokers, func(b source.Broker) (map[types.ProducerID][]types.TopicPartition, error) {
		return lister.OngoingPartitions(ctx, b.ID)
	})
	if err != nil {
		return nil, err
	}
	copies := s.ends()
	for _, added := range described {
		for producer, partitions := range added {
			for _, tp := range partitions {
				if c, mirrored := copies[tp]; mirrored && !slices.ContainsFunc(c.open, func(t peer.OpenTxn) bool { return t.Producer == producer }) {
					list = append(list, tp)
				}
			}
		}
	}
	return list, nil
}

// writeLateMarkers returns a warning if the markers could not be listed or written.
func (s *sides) writeLateMarkers(ctx context.Context) []string {
	err := s.markersErr
	if len(s.markers) > 0 {
		_, err = s.svc.peers.Everywhere(ctx, opWriteMarkers, peer.Request{Mirror: s.name, StartID: s.start, Markers: s.markers}, peer.QueryTimeout)
	}
	if err != nil {
		return []string{fmt.Sprintf("Cannot reserve the offsets of Kafka's coming abort markers, so a return may need --append: %v.", err)}
	}
	return nil
}

// writeMarkersHere appends the markers of the partitions that this node leads. They end no transaction.
func (svc *Service) writeMarkersHere(ctx context.Context, p peer.Request) (_ []peer.Outcome, err error) {
	producer, _ := writeback.ProducersOf(p.StartID).Filler(0)
	for _, tp := range p.Markers {
		if _, rec := host.PartitionByName(svc.env.Node.Image(), tp); rec != nil && rec.Leader == svc.env.Node.Me().ID {
			err = errors.Join(err, svc.deps.WriteAbortMarker(ctx, producer, tp))
		}
	}
	return nil, err
}
