package source

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// DefaultsProbeTopic is the topic whose creation ControllerDefaults validates. It is never created.
const DefaultsProbeTopic = "tidemark-defaults-probe"

// ControllerDefaults returns the partition count and the replication factor that a KRaft controller gives a new topic.
// They are not positive if the user lacks Create or DescribeConfigs on DefaultsProbeTopic.
func (c *Client) ControllerDefaults(ctx context.Context) (partitions int32, replicas int16, err error) {
	w := Writer{Client: c}
	if allowed, err := w.mayCreate(ctx, DefaultsProbeTopic); err != nil || !allowed {
		return 0, 0, err
	}
	const validateOnly = true
	req := w.creationOf([]NewTopic{{Name: DefaultsProbeTopic, Partitions: -1, Replicas: -1}}, validateOnly)
	resp, err := sendWrite[*kmsg.CreateTopicsResponse](ctx, w.mutating(), types.NoBroker, req)
	if err != nil {
		return 0, 0, err
	}
	if len(resp.Topics) != 1 {
		return 0, 0, incomplete("CreateTopics")
	}
	t := resp.Topics[0]
	return t.NumPartitions, t.ReplicationFactor, Rejection("CreateTopics", Code(t.ErrorCode), t.ErrorMessage)
}

// mayCreate reads the user's permissions, which keeps denied creations out of Kafka's audit log.
func (w Writer) mayCreate(ctx context.Context, topic string) (bool, error) {
	const create = int8(kmsg.ACLOperationCreate)
	onTopics, err := w.TopicAccess(ctx, []string{topic})
	if err != nil {
		return false, err
	}
	if onTopics[topic].Allows(create) {
		return true, nil
	}
	onCluster, err := w.ClusterAccess(ctx)
	return onCluster.Allows(create), err
}
