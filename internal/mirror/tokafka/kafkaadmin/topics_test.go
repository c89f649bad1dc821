package kafkaadmin

import (
	"context"
	"slices"
	"testing"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// oneTopic is a cluster in which a broker and the controller each answer for a topic with a code.
type oneTopic struct {
	broker, controller errcode.Code
}

func (k oneTopic) Metadata(_ context.Context, topics []string) (*source.Metadata, error) {
	return &source.Metadata{Topics: []source.Topic{{Name: topics[0], Code: k.broker}}}, nil
}

func (k oneTopic) CreateTopics(_ context.Context, _ types.BrokerID, topics []source.NewTopic, _ bool) []source.Creation {
	return slices.Repeat([]source.Creation{{Err: source.Rejection("CreateTopics", k.controller, nil)}}, len(topics))
}

func TestABrokerMustAgreeWithTheControllerOnATopic(t *testing.T) {
	for name, c := range map[string]struct {
		kafka  oneTopic
		agrees bool
	}{
		"exists":            {oneTopic{controller: errcode.TopicAlreadyExists}, true},
		"does not exist":    {oneTopic{broker: errcode.UnknownTopicOrPartition}, true},
		"just created":      {oneTopic{broker: errcode.UnknownTopicOrPartition, controller: errcode.TopicAlreadyExists}, false},
		"just deleted":      {oneTopic{}, false},
		"may not create it": {oneTopic{controller: errcode.TopicAuthorizationFailed}, true},
		"may only create":   {oneTopic{broker: errcode.TopicAuthorizationFailed}, true},
	} {
		if err := checkKnown(t.Context(), c.kafka, []string{"t"}); (err == nil) != c.agrees {
			t.Errorf("%s: %v", name, err)
		}
	}
}
