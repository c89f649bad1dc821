package group

import (
	"reflect"
	"testing"

	"tidemark/internal/core/types"
)

func TestContentsDoNotDependOnCompaction(t *testing.T) {
	offset := func(id string, at types.Offset) OffsetRecord {
		return OffsetRecord{Group: id, TopicPartition: types.TopicPartition{Topic: "t"},
			Value: &Committed{Offset: at, CommittedAt: 5}}
	}
	contents := func(compacted bool) Contents {
		table := NewTable(Config{Ageing: func(string, types.TopicPartition) Ageing { return Ageing{PromotedAt: 70} }})
		if !compacted {
			table.Replay(offset("a", 1))
			table.ReplayTxn(8, offset("a", 2)) // open, but replaced by the next commit
			table.ReplayTxn(9, offset("b", 3))
		}
		table.Replay(offset("a", 4))
		table.ReplayTxn(9, offset("b", 5))
		table.ReplayTxn(7, offset("c", 6))
		table.ReplayMarker(7, false)
		c := table.Contents()
		for i := range c.Pending {
			c.Pending[i].order = 0
		}
		return c
	}
	promoted := offset("a", 4)
	promoted.Value.CommittedAt = 70
	want := Contents{Records: []Record{promoted}, Pending: []PendingOffset{{ProducerID: 9, OffsetRecord: offset("b", 5)}}}
	for _, compacted := range []bool{false, true} {
		if got := contents(compacted); !reflect.DeepEqual(got, want) {
			t.Errorf("compacted %v: %+v", compacted, got)
		}
	}
}

func TestKafkaKeepsAnEmptyGroupsOffsetsAsLongAsTidemarkWould(t *testing.T) {
	table := NewTable(Config{})
	table.Replay(GroupRecord{Group: "g", Value: &Metadata{ProtocolType: "consumer", Generation: 3, StateSince: 10}})
	table.Replay(OffsetRecord{Group: "g", TopicPartition: types.TopicPartition{Topic: "t"}, Value: &Committed{CommittedAt: 500}})
	if got := table.Contents().Records[0].(GroupRecord).Value.StateSince; got != 500 {
		t.Errorf("the group's state dates from %d, want the time of its last commit", got)
	}
}
