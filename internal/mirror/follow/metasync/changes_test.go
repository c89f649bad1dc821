package metasync

import (
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

func TestAddingPartitionsChangesOnlyTheNewOnes(t *testing.T) {
	var changes topicChanges
	see := func(at types.Millis, id byte, partitions int) {
		topic := source.Topic{Name: "t", ID: types.TopicID{id}, Partitions: make([]source.Partition, partitions)}
		changes.see(&source.Metadata{Topics: []source.Topic{topic}}, at, 100)
	}
	expect := func(when string, want ...types.Millis) {
		t.Helper()
		for n, after := range want {
			if got := changes.changedAfter(types.TopicPartition{Topic: "t", Partition: int32(n)}); got != after {
				t.Errorf("%s, partition %d has changed after %d, want %d", when, n, got, after)
			}
		}
	}
	see(1000, 1, 1)
	see(1010, 1, 2)
	expect("after an extension", 0, 1000)
	see(1020, 1, 3)
	expect("after another", 0, 1000, 1010)
	see(1030, 2, 3)
	expect("after a recreation", 1020, 1020, 1020)
	see(1040, 2, 4)
	expect("after the new topic's extension", 1020, 1020, 1020, 1030)
	see(1125, 2, 4)
	expect("later", 0, 0, 0, 1030)
}
