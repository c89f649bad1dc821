package metadata

import (
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// PartitionName returns topic-partition, with the topic id if the topic is unknown.
func PartitionName(i *meta.Image, id meta.PartitionID) string {
	if t, ok := i.Topic(id.Topic); ok {
		return types.TopicPartition{Topic: t.Record.Name, Partition: id.Number}.String()
	}
	return fmt.Sprintf("%s-%d", id.Topic, id.Number)
}

// BrokerConfigs are the dynamic configs of a broker, or with NoBroker of all.
func BrokerConfigs(image *meta.Image, id types.BrokerID) map[string]string {
	if c, ok := image.BrokerConfig(id); ok && c.Record != nil {
		return c.Record.Configs
	}
	return nil
}
