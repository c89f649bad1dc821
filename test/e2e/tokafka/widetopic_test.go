package tokafka

import (
	"testing"

	"tidemark/internal/metastore/mem"
)

// The first records of these partitions need several metadata transactions, to each of which the mirror adds conditions.
func TestATopicIsMirroredWhateverTheNumberOfItsPartitions(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.here.store.Store.(*mem.Store).SetMaxTxnOps(64)
		p.kafka.createTopic("orders", 70, nil)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		_, err := p.kafka.admin.UpdatePartitions(t.Context(), 100, "orders")
		check(t, err)
		await(t, "the new partitions are mirrored", func() bool {
			topic, _ := p.here.Image().TopicByName("orders")
			return topic.Record.Partitions == 100
		})
	})
}
