package source

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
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

// Creation is the result of creating one topic, or of validating that.
type Creation struct {
	TopicDefaults
	Err error
}

// recordsPerMutation bounds the metadata records of a request for several topics. Kafka's controller accepts 10,000,
// and serves nothing else meanwhile.
const recordsPerMutation = 4000

// FitInRequest returns how many of the first topics one request may create. The first one always fits.
func FitInRequest(topics []NewTopic) int {
	records := 0
	for i, t := range topics {
		records += 1 + int(t.Partitions) + len(t.Configs)
		if i > 0 && records > recordsPerMutation || i == ValidationsAtOnce {
			return i
		}
	}
	return len(topics)
}

// mutating returns the Writer for requests that count toward the quota controller_mutation_rate, as validations do too.
// They have their own connection, because Kafka stops reading from one that it throttles.
func (w Writer) mutating() Writer { return Writer{Client: w.Client, via: purposeMutations} }

// ValidateTopic asks whether Kafka would create a topic. Concurrent calls share requests.
func (w Writer) ValidateTopic(ctx context.Context, controller types.BrokerID, t NewTopic) (TopicDefaults, error) {
	result := w.creations.call(t.Name, t, func(all []NewTopic) []Creation {
		return w.CreateTopics(ctx, controller, all, true)
	})
	return result.TopicDefaults, result.Err
}

// CreateTopics creates topics, or only validates them, and returns a result for each. A quota may admit only a few of
// them at a time. It sends the others again after the throttle time, for as long as it makes progress.
func (w Writer) CreateTopics(
	ctx context.Context, controller types.BrokerID, topics []NewTopic, validateOnly bool,
) []Creation {
	final := map[string]Creation{}
	var err error
	for pending := slices.Clone(topics); len(pending) > 0 && err == nil; {
		some := pending[:FitInRequest(pending)]
		err = whileRetriable(ctx, func() error { return w.createSome(ctx, controller, some, validateOnly, final) })
		pending = slices.DeleteFunc(pending, func(t NewTopic) bool {
			_, isFinal := final[t.Name]
			return isFinal
		})
	}
	results := make([]Creation, len(topics))
	for i, t := range topics {
		result, isFinal := final[t.Name]
		if !isFinal {
			result.Err = err
		}
		results[i] = result
	}
	return results
}

// createSome sends one request, and adds the results that need no retry to final. It fails if there are none.
func (w Writer) createSome(
	ctx context.Context, controller types.BrokerID, topics []NewTopic, validateOnly bool, final map[string]Creation,
) error {
	resp, err := sendWrite[*kmsg.CreateTopicsResponse](ctx, w.mutating(), controller, w.creationOf(topics, validateOnly))
	if err != nil {
		return err
	}
	results, before := creationsIn(resp), len(final)
	for i, t := range topics {
		result, found := results[t.Name]
		switch {
		case !found:
			err = incomplete("CreateTopics")
		case isControllerBusy(result.Err):
			err = result.Err
		case len(topics) > 1 && mayConcernOthers(result.Err):
			final[t.Name] = w.CreateTopics(ctx, controller, topics[i:i+1], validateOnly)[0]
		default:
			final[t.Name] = result
		}
	}
	if len(final) > before {
		return nil
	}
	return err
}

func (w Writer) creationOf(topics []NewTopic, validateOnly bool) kmsg.Request {
	req := &kmsg.CreateTopicsRequest{TimeoutMillis: w.brokerTimeout(), ValidateOnly: validateOnly}
	for _, t := range topics {
		req.Topics = append(req.Topics, t.encode())
	}
	return req
}

func (t NewTopic) encode() kmsg.CreateTopicsRequestTopic {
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
	return topic
}

func creationsIn(resp *kmsg.CreateTopicsResponse) map[string]Creation {
	results := map[string]Creation{}
	for _, r := range resp.Topics {
		d := TopicDefaults{ID: r.TopicID, Replicas: r.ReplicationFactor, Configs: map[string]string{}}
		for _, c := range r.Configs {
			d.Configs[c.Name] = defaultValue(c.Name, text(c.Value))
		}
		results[r.Topic] = Creation{d, Rejection("create topic "+r.Topic, Code(r.ErrorCode), r.ErrorMessage)}
	}
	return results
}

// DeleteTopics deletes topics by id, so that a repeat cannot hit their successors. It returns a result for each, which
// is nil if the topic is gone. It does not retry, because the caller may have to check the topics again.
func (w Writer) DeleteTopics(ctx context.Context, controller types.BrokerID, ids []types.TopicID) (results []error) {
	for some := range slices.Chunk(ids, ValidationsAtOnce) {
		resp, err := sendWrite[*kmsg.DeleteTopicsResponse](ctx, w.mutating(), controller, w.deletionOf(some))
		if err != nil {
			return append(results, slices.Repeat([]error{err}, len(ids)-len(results))...)
		}
		for _, id := range some {
			results = append(results, deletionIn(resp, id))
		}
	}
	return results
}

func (w Writer) deletionOf(ids []types.TopicID) kmsg.Request {
	req := &kmsg.DeleteTopicsRequest{TimeoutMillis: w.brokerTimeout()}
	for _, id := range ids {
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{TopicID: id})
	}
	return req
}

// deletionIn finds one topic's result. Kafka shuffles them, and may leave out the ids if it rejects the whole request.
func deletionIn(resp *kmsg.DeleteTopicsResponse, id types.TopicID) error {
	err := incomplete("DeleteTopics")
	for _, t := range resp.Topics {
		switch code := Code(t.ErrorCode); {
		case t.TopicID == id && code == errcode.UnknownTopicID:
			return nil
		case t.TopicID == id:
			return Rejection("DeleteTopics", code, t.ErrorMessage)
		case types.TopicID(t.TopicID).IsZero() && code != CodeNone:
			err = Rejection("DeleteTopics", code, t.ErrorMessage)
		}
	}
	return err
}

// Replacement is the result of replacing one topic.
type Replacement struct {
	// Err is the deletion's. If only the creation has failed, CreateTopics finds out why.
	Err       error
	IsCreated bool
}

// ReplaceTopics deletes topics by id, and sends the creation of their successors without waiting for the response.
// Kafka handles a connection's requests in order, so the names are free only for a moment, however distant Kafka is.
// A round trip would be enough for a running client to have a topic created automatically.
//
// The topics must fit in one request, and be in the order of the ids.
func (w Writer) ReplaceTopics(
	ctx context.Context, controller types.BrokerID, ids []types.TopicID, topics []NewTopic,
) ([]Replacement, error) {
	responses, err := w.mutating().sendInOrder(ctx, controller, w.deletionOf(ids), w.creationOf(topics, false))
	if responses[0] == nil {
		return nil, err
	}
	var creations map[string]Creation
	if responses[1] != nil {
		creations = creationsIn(responses[1].(*kmsg.CreateTopicsResponse))
	}
	results := make([]Replacement, len(ids))
	for i, id := range ids {
		creation, found := creations[topics[i].Name]
		results[i].Err = deletionIn(responses[0].(*kmsg.DeleteTopicsResponse), id)
		results[i].IsCreated = found && creation.Err == nil
	}
	return results, nil
}

// GrowTopics raises the partition counts of topics. After an error, some of them may have grown.
func (w Writer) GrowTopics(ctx context.Context, controller types.BrokerID, topics []NewTopic) error {
	for len(topics) > 0 {
		req := &kmsg.CreatePartitionsRequest{TimeoutMillis: w.brokerTimeout()}
		for _, t := range topics[:FitInRequest(topics)] {
			req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: t.Name, Count: t.Partitions})
		}
		resp, err := sendWrite[*kmsg.CreatePartitionsResponse](ctx, w.mutating(), controller, req)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			if t.ErrorCode != 0 {
				return Rejection("add partitions to "+t.Topic, Code(t.ErrorCode), t.ErrorMessage)
			}
		}
		if len(resp.Topics) != len(req.Topics) {
			return incomplete("CreatePartitions")
		}
		topics = topics[len(req.Topics):]
	}
	return nil
}
