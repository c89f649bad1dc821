package replay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

func (t *target) logStart() types.Offset { return t.start }

// eachBatch fetches by itself, because the client's consumer does not show sequence numbers.
func (t *target) eachBatch(ctx context.Context, from types.Offset, visit func(*batch.Header, []byte) error) error {
	var topic kadm.TopicDetail
	progressed, reported := time.Now(), time.Now()
	for at := max(from, t.start); at < t.end; {
		if t.progress != nil && time.Since(reported) >= progressInterval {
			t.progress(at, t.end)
			reported = time.Now()
		}
		raw, err := t.fetch(ctx, &topic, at)
		if errors.Is(err, errGap) {
			return nil
		}
		before := at
		for it := batch.Iterate(raw); it.Next(); at = max(at, it.Header.NextOffset()) {
			if err := visit(&it.Header, it.Raw); err != nil {
				return err
			}
		}
		if at > before {
			progressed = time.Now()
			continue
		}
		if time.Since(progressed) > electionTime {
			return errors.Join(fmt.Errorf("cannot read %s-%d from offset %d; it ends at %d", t.topic, t.partition, at, t.end), err)
		}
		topic = kadm.TopicDetail{}
		if err := clock.Sleep(ctx, scanWait); err != nil {
			return err
		}
	}
	return nil
}

// electionTime is how long eachBatch repeats a fetch that fails.
const electionTime = 30 * time.Second

// fetch reads from the leader that topic names. It fills in a topic that is empty.
func (t *target) fetch(ctx context.Context, topic *kadm.TopicDetail, from types.Offset) ([]byte, error) {
	if topic.Partitions == nil {
		topics, err := kadm.NewClient(t.client).ListTopics(ctx, t.topic)
		if err != nil {
			return nil, err
		}
		*topic = topics[t.topic]
	}
	leader := t.client.Broker(int(topic.Partitions[t.partition].Leader))
	return fetchBelow(ctx, leader, topic.ID, types.TopicPartition{Topic: t.topic, Partition: t.partition}, from, t.end)
}
