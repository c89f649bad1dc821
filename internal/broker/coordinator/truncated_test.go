package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/types"
)

func TestACommitWaitsForTheLeaderOfAPendingPointButNotForever(t *testing.T) {
	n := newFakeNode(2)
	n.point = []types.Offset{20, 0}
	n.setTopics(true)
	for now, want := range map[types.Millis]errcode.Code{pointWait - 1: errcode.CoordinatorLoadInProgress, pointWait: errcode.None} {
		c := &Coordinator{o: Options{
			Node: statelog.Node{Image: n.image.Load, Logger: slog.New(slog.DiscardHandler), Now: func() types.Millis { return now }},
			PromotedEnd: func(context.Context, types.TopicPartition) (types.Offset, error) {
				return 0, errors.New("the leader has not responded")
			},
		}}
		offsets, code := c.withoutTruncated(t.Context(), []group.CommitOffset{{Topic: "data", Offset: 25}})
		if code != want || code == errcode.None && offsets[0].Offset != 20 {
			t.Errorf("after %d ms, the commit is %+v with %v", now, offsets, code)
		}
	}
}
