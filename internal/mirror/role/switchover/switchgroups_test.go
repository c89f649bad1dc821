package switchover

import (
	"context"
	"errors"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// grownKafka has appended an abort marker at offset 5.
type grownKafka struct{ *scriptedSource }

func (grownKafka) Close() {}

func (grownKafka) ListOffsets(
	_ context.Context, _ types.BrokerID, q []source.OffsetQuery,
) (map[types.TopicPartition]source.OffsetAnswer, error) {
	return map[types.TopicPartition]source.OffsetAnswer{q[0].TopicPartition: {Offset: 6}}, nil
}

func TestTransactionTimeoutDuringTheLastSyncDoesNotCancel(t *testing.T) {
	src, s := newScript(t)
	tp := s.list[0].tp
	s.link.Client, s.tidemark = grownKafka{src}, false
	s.svc.peers.Handle(peer.OpEnds, func(context.Context, peer.Request) ([]peer.Outcome, error) {
		return []peer.Outcome{{TopicPartition: tp, Plan: &status.PartitionPlan{LogEnd: 6}}}, nil
	})
	drained := map[types.TopicPartition]types.Offset{tp: 5}
	if _, err := s.syncDrained(t.Context(), drained, s.stillDrained); !errors.Is(err, errSourceGrew) {
		t.Errorf("with clients at the source: %v", err)
	}
	s.cut = &meta.Route{State: meta.RouteDone}
	if ends, err := s.syncDrained(t.Context(), drained, s.stillDrained); err != nil || ends[tp] != 6 {
		t.Errorf("after a cut: %v, %v", ends, err)
	}
}
