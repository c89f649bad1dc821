package kafkaadmin

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/source"
)

// AwaitTopicsKnown waits until a broker's metadata agrees with the controller on which of the
// topics exist. It asks the controller by validating their creation, which changes nothing.
func AwaitTopicsKnown(ctx context.Context, kafka source.Writer, topics []string) error {
	for _, name := range topics {
		if err := Await(ctx, IsRefusal, func() error { return checkKnown(ctx, kafka, name) }); err != nil {
			return err
		}
	}
	return nil
}

func checkKnown(ctx context.Context, kafka source.Writer, topic string) error {
	md, err := kafka.Metadata(ctx, []string{topic})
	if err != nil {
		return err
	}
	_, err = kafka.CreateTopic(ctx, md.Controller, source.NewTopic{Name: topic, Partitions: 1, Replicas: 1}, true)
	code := source.CodeOf(err)
	switch {
	case code == errcode.TopicAuthorizationFailed: // this user has not created it either
		return nil
	case err != nil && code != errcode.TopicAlreadyExists && !IsRefusal(err):
		return err
	}
	listed := slices.ContainsFunc(md.Topics, func(t source.Topic) bool { return t.Code != source.CodeUnknownTopicOrPartition })
	if listed != (code == errcode.TopicAlreadyExists) {
		return fmt.Errorf("the brokers have not learned of the creation or deletion of topic %s", topic)
	}
	return nil
}
