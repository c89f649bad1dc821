package source

import (
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/testkit/faketest"
)

// A return or a restore would otherwise save a former leader's log, and then delete the topic.
func TestAWriterAvoidsABrokerWithoutItsController(t *testing.T) {
	t.Parallel()
	address, newLeader := faketest.CutOff(t, "t")
	w := Writer{Client: openTo(t, []string{address}, nil, Options{})}
	md, err := w.Metadata(t.Context(), []string{"t"})
	if err != nil {
		t.Fatal(err)
	}
	tp, leader := types.TopicPartition{Topic: "t"}, md.Topics[0].Partitions[0].Leader
	b := w.Bounds(t.Context(), leader, []types.TopicPartition{tp})[tp]
	if leader != types.BrokerID(newLeader) || b.Err != nil || b.High != 1 {
		t.Errorf("broker %d has %+v, want one record at broker %d", leader, b, newLeader)
	}
}
