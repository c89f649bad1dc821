package kafkaadmin

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// AwaitTopicsKnown waits until a broker's metadata agrees with the controller on which of the
// topics exist. It asks the controller by validating their creation, which changes nothing.
func AwaitTopicsKnown(ctx context.Context, kafka source.Writer, topics []string) error {
	for names := range slices.Chunk(topics, TopicsPerRequest) {
		if err := Await(ctx, IsRefusal, func() error { return checkKnown(ctx, kafka, names) }); err != nil {
			return err
		}
	}
	return nil
}

// topicCreator is the part of a Kafka client that checkKnown needs.
type topicCreator interface {
	Metadata(ctx context.Context, topics []string) (*source.Metadata, error)
	CreateTopics(ctx context.Context, controller types.BrokerID, topics []source.NewTopic, validateOnly bool) []source.Creation
}

func checkKnown(ctx context.Context, kafka topicCreator, topics []string) error {
	md, err := kafka.Metadata(ctx, topics)
	if err != nil {
		return err
	}
	// Create does not imply Describe, and such a user's operation leaves the name alone.
	visible := slices.DeleteFunc(md.Topics, func(t source.Topic) bool { return t.Code == source.CodeTopicAuthorizationFailed })
	probes := make([]source.NewTopic, len(visible))
	for i, t := range visible {
		probes[i] = source.NewTopic{Name: t.Name, Partitions: 1, Replicas: 1}
	}
	for i, result := range kafka.CreateTopics(ctx, md.Controller, probes, true) {
		code := source.CodeOf(result.Err)
		isListed := visible[i].Code != source.CodeUnknownTopicOrPartition
		exists := code == errcode.TopicAlreadyExists
		switch {
		case code == errcode.TopicAuthorizationFailed: // this user has not created it either
		case result.Err != nil && !exists && !IsRefusal(result.Err):
			return result.Err
		case isListed != exists:
			return fmt.Errorf("the brokers have not learned of the creation or deletion of topic %s", visible[i].Name)
		}
	}
	return nil
}

// MayHideTopics is false only for a user who may describe unused names. A topic can still be hidden by a DENY ACL, or by
// its own ACLs under allow.everyone.if.no.acl.found.
func MayHideTopics(ctx context.Context, kafka source.Writer) (bool, error) {
	unused := []string{"__tidemark-no-such-topic", "no-such-topic.tidemark"} // no prefix covers both
	probe, err := kafka.Metadata(ctx, unused)
	if err != nil {
		return false, err
	}
	mayExist := func(t source.Topic) bool { return t.Code != source.CodeUnknownTopicOrPartition }
	return len(probe.Topics) != len(unused) || slices.ContainsFunc(probe.Topics, mayExist), nil
}

// MayHideAnyTopic is MayHideTopics, and also tries each name that an ACL has. It is true if Kafka hides its ACLs.
func MayHideAnyTopic(ctx context.Context, kafka source.Writer) (bool, error) {
	if mayHide, err := MayHideTopics(ctx, kafka); mayHide || err != nil {
		return mayHide, err
	}
	acls, err := kafka.ACLs(ctx)
	switch code := source.CodeOf(err); {
	case code == errcode.SecurityDisabled:
		return false, nil
	case code == errcode.ClusterAuthorizationFailed:
		return true, nil
	case err != nil:
		return false, err
	}
	names := map[string]bool{}
	for _, a := range acls {
		switch {
		case a.Resource != int8(acl.Topic), a.Name == "*":
		case a.Pattern == int8(acl.Prefixed):
			names[a.Name+"0tidemark"] = true // after a delimiter, a longer prefix could grant the name
		default:
			names[a.Name] = true
		}
	}
	for some := range slices.Chunk(slices.Sorted(maps.Keys(names)), TopicsPerRequest) {
		probe, err := kafka.Metadata(ctx, some)
		if err != nil {
			return false, err
		}
		if slices.ContainsFunc(probe.Topics, func(t source.Topic) bool { return t.Code == source.CodeTopicAuthorizationFailed }) {
			return true, nil
		}
	}
	return false, nil
}

// MayHaveOtherTopics is false only if Kafka hides no topics, and lists none but these and its internal ones.
func MayHaveOtherTopics(ctx context.Context, kafka source.Writer, sorted []string) (bool, error) {
	mayHide, err := MayHideTopics(ctx, kafka)
	if err != nil || mayHide {
		return mayHide, err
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
