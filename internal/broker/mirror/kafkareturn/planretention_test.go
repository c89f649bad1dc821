package kafkareturn

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestRoomCheckSkipsPartitionsThatAnInterruptedTaskDidNotReach(t *testing.T) {
	ret := &meta.Return{Topics: []meta.ReturnTopic{{Name: "table", Partitions: []meta.ReturnPartition{{Room: 10}, {Room: 10}}}}}
	if err := checkRoom(ret, report{Results: []result{{}, {TopicPartition: types.TopicPartition{Topic: "table"}, Added: 11}}}); !isPermanent(err) {
		t.Fatalf("got %v, want a halt", err)
	}
}
