package switchover

import (
	"context"
	"reflect"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/mirrortest"
)

func TestTheDrainPollsOnlyBusyPartitionsThatAreBehind(t *testing.T) {
	svc := newTestSwitchover(t, host.Options{Node: mirrortest.NewNode(t, 3)})
	s := &sides{svc: svc, link: mirrortest.NewLink(t, svc.env, "m", nil), name: "m"}
	tp := func(n int32) types.TopicPartition { return types.TopicPartition{Topic: "t", Partition: n} }
	for n := range int32(3) {
		s.list = append(s.list, switched{id: meta.PartitionID{Topic: mirrortest.TopicID, Number: n}, tp: tp(n)})
	}
	s.quietEnds = map[types.TopicPartition]types.Offset{tp(0): 5}

	// Each poll finds one more record in every partition.
	var polls [][]int32
	svc.peers.Handle(peer.OpEnds, func(_ context.Context, r peer.Request) (list []peer.Outcome, _ error) {
		var polled []int32
		for _, id := range r.Only {
			polled = append(polled, id.Number)
			list = append(list, peer.Outcome{TopicPartition: tp(id.Number), Plan: &status.PartitionPlan{LogEnd: types.Offset(len(polls) + 1)}})
		}
		polls = append(polls, polled)
		return list, nil
	})
	s.awaitBusy(t.Context(), map[types.TopicPartition]types.Offset{tp(0): 5, tp(1): 1, tp(2): 3})
	if want := [][]int32{{1, 2}, {2}, {2}}; !reflect.DeepEqual(polls, want) {
		t.Errorf("polled %v, want %v", polls, want)
	}
}
