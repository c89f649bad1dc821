package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/streams"
	"tidemark/internal/core/phrase"
	"tidemark/internal/protocol/wire"
)

// StreamsGroups is the group coordinator's part in streams groups (KIP-1071). The rules of Groups apply.
type StreamsGroups interface {
	StreamsHeartbeat(ctx context.Context, ev group.StreamsHeartbeat) group.StreamsHeartbeatResponse
	// DescribeStreams returns nil if there is no streams group of that name.
	DescribeStreams(ctx context.Context, groupID string) (*streams.Description, errcode.Code)
}

// internalTopicsTime is how long one heartbeat creates topics. The next heartbeat continues.
const internalTopicsTime = 3 * time.Second

func (c *Call) servesStreams() bool { return c.StreamsGroups != nil }

// admitStreams returns the error for a client that cannot do op on a streams group, or nil.
func (c *Call) admitStreams(op acl.Operation, groupID string) error {
	switch {
	case !c.may(op, acl.Group, groupID):
		return wire.ErrGroupAuthorizationFailed
	case !c.servesStreams():
		return wire.ErrUnsupportedVersion
	}
	return nil
}

// createInternalTopics creates a topology's missing topics with the client's permissions. It returns what to add to the
// member's status if that fails.
func (c *Call) createInternalTopics(topology *streams.Topology, missing []streams.InternalTopic) string {
	if slices.ContainsFunc(topology.Topics(), c.isMirrored) { // the mirror may have yet to discover them
		return "; they are not created while the application's other topics are mirrored."
	}
	var denied []string
	for _, t := range missing {
		if !c.quietly().mayCluster(acl.Create) && !c.mayTopic(acl.Create, t.Name) {
			denied = append(denied, t.Name)
		}
	}
	if len(denied) > 0 {
		return "; Unauthorized to CREATE on topics " + phrase.Names(denied) + "."
	}
	ctx, cancel := context.WithTimeout(c.Ctx, internalTopicsTime)
	defer cancel()
	for _, t := range missing {
		ask := CreateTopic{Name: t.Name, Partitions: t.Partitions, ReplicationFactor: t.ReplicationFactor, Configs: map[string]*string{}}
		ask.IsAutomatic = true
		if t.ReplicationFactor == 0 {
			ask.ReplicationFactor = -1
		}
		for _, config := range t.Configs {
			ask.Configs[config.Key] = &config.Value
		}
		_, err := c.Topics.Create(ctx, ask)
		if err != nil && CodeOf(err) != wire.ErrTopicAlreadyExists {
			return fmt.Sprintf("; Creation failed: %s (%.1000s).", t.Name, err.Error())
		}
	}
	return ""
}

func (c *Call) isMirrored(topic string) bool {
	t, exists := c.Image.TopicByName(topic)
	if !exists {
		return false
	}
	r, _ := c.Image.Partition(t.ID, 0)
	return r != nil && r.IsMirror()
}

// streamsAssignment returns three lists that are not null.
func streamsAssignment(tasks streams.Tasks) kmsg.StreamsAssignment {
	ids := func(role streams.Role) []kmsg.TaskIDs {
		all := []kmsg.TaskIDs{}
		for _, list := range tasks.Lists(role) {
			all = append(all, kmsg.TaskIDs{SubtopologyID: list.Subtopology, Partitions: list.Partitions})
		}
		return all
	}
	return kmsg.StreamsAssignment{ActiveTasks: ids(streams.Active), StandbyTasks: ids(streams.Standby), WarmupTasks: ids(streams.Warmup)}
}
