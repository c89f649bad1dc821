package source

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// NewTopic describes a topic to create. Replicas is -1 for Kafka's default.
type NewTopic struct {
	Name       string
	Partitions int32
	Replicas   int16
	// Placement, if set, lists the brokers of each partition.
	Placement [][]types.BrokerID
	// Configs leaves out nil values.
	Configs map[string]*string
}

// TopicDefaults is what is in force for a new topic.
type TopicDefaults struct {
	// ID is zero unless the topic has been created.
	ID       types.TopicID
	Replicas int16
	Configs  map[string]string
}

// whileRetriable repeats a request for about six seconds, plus its throttle times, while the controller is busy or moving.
// A deletion is not repeated here, because its caller must first check the topic again.
func whileRetriable(ctx context.Context, send func() error) error {
	for pause := 100 * time.Millisecond; ; pause *= 2 {
		err := send()
		code := CodeOf(err)
		if !kerr.IsRetriable(kerr.ErrorForCode(int16(code))) || code == CodeUnknownTopicOrPartition || pause > 4*time.Second {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return err
		}
	}
}

// CreateTopic creates a topic, or only validates it.
func (w Writer) CreateTopic(ctx context.Context, controller types.BrokerID, t NewTopic, validateOnly bool) (d TopicDefaults, err error) {
	err = whileRetriable(ctx, func() (err error) {
		d, err = w.createTopic(ctx, controller, t, validateOnly)
		return err
	})
	return d, err
}

func (w Writer) createTopic(
	ctx context.Context, controller types.BrokerID, t NewTopic, validateOnly bool,
) (d TopicDefaults, err error) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: t.Replicas}
	if constraints := t.Configs["confluent.placement.constraints"]; text(constraints) != "" { // they exclude both
		topic.ReplicationFactor, t.Placement = -1, nil
	}
	for n, brokers := range t.Placement {
		assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(n)}
		for _, id := range brokers {
			assignment.Replicas = append(assignment.Replicas, int32(id))
		}
		topic.NumPartitions, topic.ReplicationFactor = -1, -1
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}
	for key, value := range t.Configs {
		if value != nil {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: value})
		}
	}
	resp, err := sendWrite[*kmsg.CreateTopicsResponse](ctx, w, controller,
		&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: w.brokerTimeout(), ValidateOnly: validateOnly})
	if err != nil {
		return d, err
	}
	if len(resp.Topics) != 1 {
		return d, incomplete("CreateTopics")
	}
	r := resp.Topics[0]
	d.ID, d.Replicas, d.Configs = r.TopicID, r.ReplicationFactor, map[string]string{}
	for _, c := range r.Configs {
		d.Configs[c.Name] = defaultValue(c.Name, text(c.Value))
	}
	return d, Rejection("create topic "+t.Name, Code(r.ErrorCode), r.ErrorMessage)
}

// DeleteTopic deletes a topic by id, so that a repeat cannot hit its successor.
func (w Writer) DeleteTopic(ctx context.Context, controller types.BrokerID, id types.TopicID) error {
	return w.deleteTopic(ctx, controller, w.deletionOf(id))
}

func (w Writer) deletionOf(id types.TopicID) kmsg.Request {
	return &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}, TimeoutMillis: w.brokerTimeout()}
}

func (w Writer) deleteTopic(ctx context.Context, controller types.BrokerID, request kmsg.Request) error {
	resp, err := sendWrite[*kmsg.DeleteTopicsResponse](ctx, w, controller, request)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return incomplete("DeleteTopics")
	}
	return Rejection("DeleteTopics", Code(resp.Topics[0].ErrorCode), resp.Topics[0].ErrorMessage)
}

// GrowTopic raises a topic's partition count.
func (w Writer) GrowTopic(ctx context.Context, controller types.BrokerID, topic string, count int32) error {
	resp, err := sendWrite[*kmsg.CreatePartitionsResponse](ctx, w, controller,
		&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: count}}, TimeoutMillis: w.brokerTimeout()})
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return incomplete("CreatePartitions")
	}
	return Rejection("add partitions to "+topic, Code(resp.Topics[0].ErrorCode), resp.Topics[0].ErrorMessage)
}

// ConfigValues holds configs by topic, or under AllBrokers. A nil value means not set.
type ConfigValues map[string]map[string]*string

// AllBrokers stands for the cluster-wide dynamic broker configs.
const AllBrokers = ""

func configResource(name string) (kmsg.ConfigResourceType, kmsg.ConfigSource, string) {
	if name == AllBrokers {
		return kmsg.ConfigResourceTypeBroker, kmsg.ConfigSourceDynamicDefaultBrokerConfig, "broker configs"
	}
	return kmsg.ConfigResourceTypeTopic, kmsg.ConfigSourceDynamicTopicConfig, "configs of " + name
}

// AlterConfigs sets and removes configs, or only validates that. Other keys keep their values.
func (w Writer) AlterConfigs(ctx context.Context, values ConfigValues, validateOnly bool) error {
	return whileRetriable(ctx, func() error { return w.alterConfigs(ctx, values, validateOnly, configResource) })
}

func (w Writer) alterConfigs(ctx context.Context, values ConfigValues, validateOnly bool, resource func(name string) (kmsg.ConfigResourceType, kmsg.ConfigSource, string)) error {
	if len(values) == 0 {
		return nil
	}
	req := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly}
	for name, configs := range values {
		kind, _, _ := resource(name)
		r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
		for key, value := range configs {
			c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: value}
			if value == nil {
				c.Op = kmsg.IncrementalAlterConfigOpDelete
			}
			r.Configs = append(r.Configs, c)
		}
		req.Resources = append(req.Resources, r)
	}
	resp, err := sendWrite[*kmsg.IncrementalAlterConfigsResponse](ctx, w, types.NoBroker, req)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		_, _, what := resource(r.ResourceName)
		err = errors.Join(err, Rejection("alter "+what, Code(r.ErrorCode), r.ErrorMessage))
	}
	return err
}

// ConfigsAt returns what one broker has for the keys in asked.
func (w Writer) ConfigsAt(ctx context.Context, broker types.BrokerID, asked ConfigValues) (ConfigValues, error) {
	req := &kmsg.DescribeConfigsRequest{}
	for name, configs := range asked {
		kind, _, _ := configResource(name)
		r := kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name}
		for key := range configs {
			r.ConfigNames = append(r.ConfigNames, key)
		}
		req.Resources = append(req.Resources, r)
	}
	resp, err := sendWrite[*kmsg.DescribeConfigsResponse](ctx, w, broker, req)
	if err != nil {
		return nil, err
	}
	out := ConfigValues{}
	for _, r := range resp.Resources {
		_, own, what := configResource(r.ResourceName)
		if r.ErrorCode != 0 {
			return nil, Rejection("describe "+what, Code(r.ErrorCode), r.ErrorMessage)
		}
		out[r.ResourceName] = map[string]*string{}
		for _, c := range r.Configs {
			if c.Source == own {
				out[r.ResourceName][c.Name] = new(text(c.Value))
			}
		}
	}
	return out, nil
}
