package admincmd

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeStreamsGroup presents a streams group as a consumer group whose members have the inputs of their active tasks.
// It finds nothing at a broker without that protocol.
func describeStreamsGroup(ctx context.Context, cl *kgo.Client, name string) (g kadm.DescribedConsumerGroup, found bool) {
	adm := kadm.NewClient(cl)
	coordinator := adm.FindGroupCoordinators(ctx, name)[name]
	if coordinator.Err != nil {
		return g, false
	}
	request := &kmsg.StreamsGroupDescribeRequest{Groups: []string{name}}
	response, err := request.RequestWith(ctx, cl.Broker(int(coordinator.NodeID)))
	if err != nil || len(response.Groups) != 1 || response.Groups[0].Topology == nil {
		return g, false
	}
	described := response.Groups[0]
	inputs := map[string][]string{}
	var all []string
	for _, s := range described.Topology.Subtopologies {
		topics := s.SourceTopics
		for _, t := range s.RepartitionSourceTopics {
			topics = append(topics, t.Topic)
		}
		inputs[s.SubtopologyID] = topics
		all = append(all, topics...)
	}
	topics, err := adm.ListTopics(ctx, all...)
	if err != nil {
		return g, false
	}
	g = kadm.DescribedConsumerGroup{Group: name, State: described.State}
	for _, m := range described.Members {
		assigned := inputPartitions(m.Assignment.ActiveTasks, inputs, topics)
		g.Members = append(g.Members, kadm.ConsumerGroupMember{MemberID: m.MemberID, ClientID: m.ClientID, Assignment: assigned})
	}
	return g, true
}

// inputPartitions allows for an input that has fewer partitions than its subtopology has tasks.
func inputPartitions(tasks []kmsg.TaskIDs, inputs map[string][]string, topics kadm.TopicDetails) (set kadm.TopicsSet) {
	for _, list := range tasks {
		for _, topic := range inputs[list.SubtopologyID] {
			for _, n := range list.Partitions {
				if _, exists := topics[topic].Partitions[n]; exists {
					set.Add(topic, n)
				}
			}
		}
	}
	return set
}
