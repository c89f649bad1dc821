package asclient

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

func TestRoomCheckSkipsPartitionsThatAnInterruptedTaskDidNotReach(t *testing.T) {
	p := meta.ReturnPartition{ClientPartition: meta.ClientPartition{Room: 10}}
	ret := &meta.Return{Topics: []meta.ReturnTopic{{Name: "table", Partitions: []meta.ReturnPartition{p, p}}}}
	if err := checkRoom(ret, tasks.Report{Results: []tasks.Result{{},
		{TopicPartition: types.TopicPartition{Topic: "table"}, Added: 11}}}); !halts.IsPermanent(err) {
		t.Fatalf("got %v, want a halt", err)
	}
}
