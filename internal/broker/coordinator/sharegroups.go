package coordinator

import (
	"context"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/share"
	"tidemark/internal/protocol/wire"
)

var _ api.ShareGroups = (*Coordinator)(nil)

// ShareHeartbeat implements api.ShareGroups.
func (c *Coordinator) ShareHeartbeat(ctx context.Context, ev group.ShareHeartbeat) share.Answer {
	if problem := ev.Problem(ev.Group); problem != "" {
		return share.Answer{Code: errcode.InvalidRequest, Message: problem}
	}
	r, code := submitTo[group.ShareHeartbeatResponse](ctx, c, ev.Group, func(id group.RequestID) group.Event {
		ev.Request = id
		return ev
	})
	r.Code = oneOf(code, r.Code)
	return r.Answer
}

// DescribeShare implements api.ShareGroups.
func (c *Coordinator) DescribeShare(ctx context.Context, groupID string) group.ShareDescription {
	d, code := lookUp(ctx, c.home(groupID), func(t *group.Table) group.ShareDescription { return t.DescribeShare(groupID) })
	d.Code = oneOf(code, d.Code)
	return d
}

// StartOffsets implements api.ShareGroups.
func (c *Coordinator) StartOffsets(ctx context.Context, groupID string) ([]group.StartOffset, errcode.Code) {
	return lookUp(ctx, c.home(groupID), func(t *group.Table) []group.StartOffset {
		t.SetTopics(c.topicsView())
		return t.StartOffsets(groupID)
	})
}

// AlterStartOffsets implements api.ShareGroups.
func (c *Coordinator) AlterStartOffsets(ctx context.Context, groupID string, offsets []group.CommitOffset) group.StartOffsetsResponse {
	return c.changeStartOffsets(ctx, groupID, func(id group.RequestID) group.Event {
		return group.AlterStartOffsets{Request: id, Group: groupID, Offsets: offsets}
	})
}

// DeleteStartOffsets implements api.ShareGroups.
func (c *Coordinator) DeleteStartOffsets(ctx context.Context, groupID string, topics []string) group.StartOffsetsResponse {
	return c.changeStartOffsets(ctx, groupID, func(id group.RequestID) group.Event {
		return group.DeleteStartOffsets{Request: id, Group: groupID, Topics: topics}
	})
}

func (c *Coordinator) changeStartOffsets(ctx context.Context, groupID string, event func(group.RequestID) group.Event) group.StartOffsetsResponse {
	if len(groupID) > share.MaxGroupIDBytes {
		return group.StartOffsetsResponse{Code: errcode.InvalidGroupID}
	}
	r, code := submitTo[group.StartOffsetsResponse](ctx, c, groupID, event)
	r.Code = oneOf(code, r.Code)
	return r
}

// ShareState implements api.ShareGroups.
func (c *Coordinator) ShareState(ctx context.Context, req *wire.ShareStateRequest) *wire.ShareStateResponse {
	ev := group.StoreDelivery{Group: req.Group, Entries: make([]group.DeliveryEntry, len(req.States)), AnyOwner: c.o.Rules.Shares.AnyOwner}
	image := c.o.Image()
	for i, s := range req.States {
		ev.Entries[i] = group.DeliveryEntry{TopicID: s.TopicID, Partition: s.Partition, Claim: s.Claim, Start: s.Start,
			Delivery: group.Delivery{Owner: s.Owner, Sequence: s.Sequence, LeaderEpoch: s.LeaderEpoch, Ranges: s.Ranges}}
		if record, _ := image.Partition(s.TopicID, s.Partition); record != nil && s.Claim {
			e := &ev.Entries[i]
			e.CurrentEpoch = record.LeaderEpoch
			if n := len(record.Promotions); n > 0 {
				e.Promoted, e.PromotedEnd = true, record.Promotions[n-1].LogEnd
			}
		}
	}
	r, code := submitTo[group.StoreDeliveryResponse](ctx, c, req.Group, func(id group.RequestID) group.Event {
		ev.Request = id
		return ev
	})
	resp := &wire.ShareStateResponse{ErrorCode: oneOf(code, r.Code), States: make([]wire.ShareState, len(r.Entries))}
	for i, e := range r.Entries {
		resp.States[i] = wire.ShareState{TopicID: e.TopicID, Partition: e.Partition, ErrorCode: e.Code, LeaderEpoch: e.LeaderEpoch, Start: e.Start, Ranges: e.Ranges}
	}
	return resp
}
