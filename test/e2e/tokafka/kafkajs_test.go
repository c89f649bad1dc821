package tokafka

import (
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// KafkaJS joins its group once for each fetch that is rejected. Without a member id, all but one of those joins leave
// a member that holds up the group for a session timeout.
func TestAFetchOfKafkaJSThatWaitsThroughACutoverGetsNoResponse(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		p.failOver()
		client, err := kgo.NewClient(append(p.here.client.Opts(), kgo.MaxVersions(kversion.V2_3_0()))...)
		check(t, err)
		defer client.Close()
		var fetching sync.WaitGroup
		defer fetching.Wait()
		fetching.Go(func() {
			for {
				request := kmsg.NewPtrFetchRequest()
				request.MaxWaitMillis, request.MinBytes = 20_000, 1
				partition := kmsg.FetchRequestTopicPartition{FetchOffset: 1, CurrentLeaderEpoch: -1, PartitionMaxBytes: 1000}
				request.Topics = []kmsg.FetchRequestTopic{{Topic: "orders", Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
				response, err := request.RequestWith(t.Context(), client.SeedBrokers()[0])
				if err != nil {
					return
				}
				if code := response.Topics[0].Partitions[0].ErrorCode; code != 0 {
					t.Errorf("the fetch gets error %d", code)
					return
				}
			}
		})
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
	})
}
