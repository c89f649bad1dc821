package source

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

func TestMetadataHidesTheGuest(t *testing.T) {
	const guest, spare = int32(types.GuestBroker), int32(types.SpareBroker)
	m, err := metadataFrom("kafka", &kmsg.MetadataResponse{
		ControllerID: guest,
		Brokers:      []kmsg.MetadataResponseBroker{{NodeID: guest, Host: "guest", Port: 1}, {NodeID: 2, Host: "kafka", Port: 1}},
		Topics: []kmsg.MetadataResponseTopic{{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{
			{Partition: 0, Leader: guest, Replicas: []int32{guest, 2, spare}, ISR: []int32{guest}, OfflineReplicas: []int32{spare}},
			{Partition: 1, Leader: 2, Replicas: []int32{2}, ISR: []int32{2}},
		}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(m.Brokers) != 1 || m.Controller != 2 {
		t.Errorf("brokers %v, controller %d", m.Brokers, m.Controller)
	}
	taken, other := m.Topics[0].Partitions[0], m.Topics[0].Partitions[1]
	if !taken.HasGuest || taken.Leader != types.NoBroker || taken.Replicas != 1 || taken.InSync != 0 || taken.HasOffline {
		t.Errorf("the guest's partition: %+v", taken)
	}
	if other.HasGuest || other.Leader != 2 {
		t.Errorf("the other partition: %+v", other)
	}
}
