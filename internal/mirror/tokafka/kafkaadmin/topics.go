package kafkaadmin

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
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

// topicCreator is the part of a Kafka client that checkKnown needs.
type topicCreator interface {
	Metadata(ctx context.Context, topics []string) (*source.Metadata, error)
	CreateTopic(ctx context.Context, controller types.BrokerID, t source.NewTopic, validateOnly bool) (source.TopicDefaults, error)
}

func checkKnown(ctx context.Context, kafka topicCreator, topic string) error {
	md, err := kafka.Metadata(ctx, []string{topic})
	if err != nil {
		return err
	}
	isHidden := func(t source.Topic) bool { return t.Code == source.CodeTopicAuthorizationFailed }
	if slices.ContainsFunc(md.Topics, isHidden) { // Create does not imply Describe, and such a user's operation leaves the name alone
		return nil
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

// MayHaveOtherTopics is false only if Kafka lists no topics but these and its internal ones, to a user who may describe
// unused names. A topic can still be hidden by a DENY ACL, or by its own ACLs under allow.everyone.if.no.acl.found.
func MayHaveOtherTopics(ctx context.Context, kafka source.Writer, sorted []string) (bool, error) {
	unused := []string{"__tidemark-no-such-topic", "no-such-topic.tidemark"} // no prefix covers both
	probe, err := kafka.Metadata(ctx, unused)
	if err != nil {
		return false, err
	}
	mayExist := func(t source.Topic) bool { return t.Code != source.CodeUnknownTopicOrPartition }
	if len(probe.Topics) != len(unused) || slices.ContainsFunc(probe.Topics, mayExist) {
		return true, nil
	}
	all, err := kafka.Metadata(ctx, nil)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(all.Topics, func(t source.Topic) bool {
		_, isNamed := slices.BinarySearch(sorted, t.Name)
		return !t.Internal && !isNamed
	}), nil
}
