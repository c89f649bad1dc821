package coordinator

import (
	"context"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/streams"
	"tidemark/internal/core/mirror"
)

// StreamsHeartbeat implements api.StreamsGroups.
func (c *Coordinator) StreamsHeartbeat(ctx context.Context, ev group.StreamsHeartbeat) group.StreamsHeartbeatResponse {
	if refused := ev.Validate(ev.Group); refused != nil {
		return group.StreamsHeartbeatResponse{Refusal: *refused}
	}
	r, code := submitTo[group.StreamsHeartbeatResponse](ctx, c, ev.Group, func(id group.RequestID) group.Event {
		ev.Request = id
		return ev
	})
	if code != errcode.None {
		r.Code = code
	}
	return r
}

// DescribeStreams implements api.StreamsGroups.
func (c *Coordinator) DescribeStreams(ctx context.Context, groupID string) (*streams.Description, errcode.Code) {
	return lookUp(ctx, c.home(groupID), func(t *group.Table) *streams.Description {
		t.SetTopics(c.topicsView())
		return t.DescribeStreams(groupID)
	})
}

func (c *Coordinator) streamsSettings(groupID string) streams.Settings {
	s := c.o.Config.StreamsGroup(mirror.GroupConfigs(c.o.Image(), groupID))
	return streams.Settings{
		SessionTimeout: s.SessionTimeoutMs, HeartbeatInterval: s.HeartbeatIntervalMs, InitialDelay: s.InitialDelayMs,
		AssignmentInterval: s.AssignmentIntervalMs, TaskOffsetInterval: s.TaskOffsetIntervalMs, RecoveryLag: s.RecoveryLag,
		MaxSize: s.MaxSize, Standbys: s.Standbys, RackTags: s.RackTags,
	}
}
