package handover

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/clients"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// joinPause slows down Java's share consumer and Kafka Streams, which repeat a rejected join at once.
const joinPause = 100 * time.Millisecond

func isHeartbeatOrJoin(key wire.Key) bool {
	return key == wire.KeyHeartbeat || key == wire.KeyJoinGroup || key == wire.KeyConsumerGroupHeartbeat ||
		key == wire.KeyShareGroupHeartbeat || key == wire.KeyStreamsGroupHeartbeat
}

// member ends a membership when the member itself asks, so a group is empty only after all have
// been notified. One that went to Kafka unaware would keep its partitions, or fail on a group that
// Kafka does not know.
//
// A classic member is first asked to rejoin, which lets it commit its offsets. No member can read from its leave until
// the cutover has ended, so all are made to leave at the same time, which is the return's ReleasedAt.
func (f *filter) member(ctx context.Context, req *wire.Request, v *view) (*wire.Response, error) {
	msg, _ := req.Decode() // the handler reports a malformed request
	f.noteMember(ctx, clients.Of(req), v, groupOfHeartbeat(msg))
	switch in := msg.(type) {
	case *kmsg.HeartbeatRequest:
		if h := f.moving(ctx, v, in.Group); h != nil && h.untilRelease(f.Now()) <= clientinfo.LeaveNoticeMs {
			return f.heartbeat(ctx, req, h)
		}
	case *kmsg.JoinGroupRequest:
		if h := f.releasing(ctx, v, in.Group); h != nil {
			leave := &kmsg.LeaveGroupRequest{Version: 3, Group: in.Group, Members: []kmsg.LeaveGroupRequestMember{{MemberID: in.MemberID, InstanceID: in.InstanceID}}}
			code, err := f.leave(ctx, req, h, leave, in.MemberID != "")
			return wire.Encode(req, &kmsg.JoinGroupResponse{ErrorCode: int16(code), Generation: -1, MemberID: in.MemberID}), err
		}
	case *kmsg.ConsumerGroupHeartbeatRequest:
		if h := f.releasing(ctx, v, in.Group); h != nil && in.MemberEpoch >= 0 {
			if f.mustForgetTopicIDs(ctx, req, h, in) {
				return f.assignNothing(ctx, req)
			}
			leave := &kmsg.ConsumerGroupHeartbeatRequest{Version: in.Version, Group: in.Group, MemberID: in.MemberID, MemberEpoch: -1, RebalanceTimeoutMillis: -1}
			code, err := f.leave(ctx, req, h, leave, in.MemberEpoch > 0)
			return wire.Encode(req, &kmsg.ConsumerGroupHeartbeatResponse{ErrorCode: int16(code)}), err
		}
	case *kmsg.StreamsGroupHeartbeatRequest:
		if h := f.releasing(ctx, v, in.Group); h != nil && in.MemberEpoch >= 0 {
			leave := &kmsg.StreamsGroupHeartbeatRequest{Version: in.Version, Group: in.Group, MemberID: in.MemberID, MemberEpoch: -1}
			code, err := f.leave(ctx, req, h, leave, in.MemberEpoch > 0)
			if code == wire.ErrCoordinatorLoadInProgress {
				_ = clock.Sleep(ctx, joinPause) // nobody reads the response if the connection has ended
			}
			return wire.Encode(req, &kmsg.StreamsGroupHeartbeatResponse{ErrorCode: int16(code)}), err
		}
	case *kmsg.ShareGroupHeartbeatRequest:
		if h := f.releasing(ctx, v, in.GroupID); h != nil && in.MemberEpoch >= 0 {
			leave := &kmsg.ShareGroupHeartbeatRequest{Version: in.Version, GroupID: in.GroupID, MemberID: in.MemberID, MemberEpoch: -1}
			code, err := f.leave(ctx, req, h, leave, in.MemberEpoch > 0)
			if code == wire.ErrCoordinatorLoadInProgress {
				_ = clock.Sleep(ctx, joinPause) // nobody reads the response if the connection has ended
			}
			return wire.Encode(req, &kmsg.ShareGroupHeartbeatResponse{ErrorCode: int16(code)}), err
		}
	}
	resp, err := f.Server.Handle(ctx, req)
	if err != nil || req.Key == wire.KeyHeartbeat || req.Key == wire.KeyJoinGroup {
		return resp, err
	}
	return rewrite(req, resp, func(msg kmsg.Response) {
		switch out := msg.(type) {
		case *kmsg.ConsumerGroupHeartbeatResponse:
			out.HeartbeatIntervalMillis = v.heartbeatInterval(out.HeartbeatIntervalMillis, f.Now())
		case *kmsg.StreamsGroupHeartbeatResponse:
			out.HeartbeatIntervalMillis = v.heartbeatInterval(out.HeartbeatIntervalMillis, f.Now())
		case *kmsg.ShareGroupHeartbeatResponse:
			out.HeartbeatIntervalMillis = v.heartbeatInterval(out.HeartbeatIntervalMillis, f.Now())
		}
	})
}

// heartbeatInterval shortens the interval of a member that takes it from its coordinator, so that one of its
// heartbeats arrives when it is to leave.
func (v *view) heartbeatInterval(usual int32, now types.Millis) int32 {
	interval := types.Millis(usual)
	for _, h := range v.all {
		releasedAt := h.mirror.Return.ReleasedAt
		if releasedAt == 0 {
			interval = min(interval, clientinfo.LeaveNoticeMs)
		} else if now < releasedAt {
			interval = min(interval, releasedAt-now)
		}
	}
	return int32(interval)
}

// moving returns the handover that has set the time at which a group's members leave, or nil.
func (f *filter) moving(ctx context.Context, v *view, name string) *handover {
	return v.find(func(h *handover) bool { return h.mirror.Return.ReleasedAt > 0 && f.moves(ctx, h, name) })
}

// moves reports whether a return gives Kafka a group's offsets.
func (f *filter) moves(ctx context.Context, h *handover, name string) bool {
	offsets, _ := f.Offsets(ctx, name) // there are none if another node coordinates it
	return f.MirrorsGroup(h.mirror, name) && slices.ContainsFunc(offsets, func(o group.OffsetEntry) bool { return h.covers(o.Topic) })
}

// noteMember remembers the connection of a member that will be released, and so gets new positions at Kafka.
func (f *filter) noteMember(ctx context.Context, c *clients.Connection, v *view, name string) {
	for _, h := range v.all {
		_, isKnown := h.readers.members.Load(c)
		if !isKnown && name != "" && h.watchesAny && f.moves(ctx, h, name) {
			h.readers.members.Store(c, true)
		}
	}
}

// groupOfHeartbeat returns "" for any other request.
func groupOfHeartbeat(msg kmsg.Request) string {
	switch in := msg.(type) {
	case *kmsg.HeartbeatRequest:
		return in.Group
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return in.Group
	case *kmsg.StreamsGroupHeartbeatRequest:
		return in.Group
	case *kmsg.ShareGroupHeartbeatRequest:
		return in.GroupID
	}
	return ""
}

// releasing is moving once that time has come.
func (f *filter) releasing(ctx context.Context, v *view, name string) *handover {
	h := f.moving(ctx, v, name)
	if h == nil || h.untilRelease(f.Now()) > 0 {
		return nil
	}
	return h
}

// untilRelease is 0 once members are to leave. Another node has chosen the time, so a wait longer than any notice
// comes from the difference between their clocks, and is skipped.
func (h *handover) untilRelease(now types.Millis) types.Millis {
	ret := h.mirror.Return
	left := ret.ReleasedAt - now
	if left <= 0 || left > 2*clientinfo.LongestLeaveNoticeMs || ret.Phase != meta.ReturnVerifying {
		return 0
	}
	return left
}

// heartbeat asks a classic member to rejoin. It chooses its own interval, so the response waits for the right time.
func (f *filter) heartbeat(ctx context.Context, req *wire.Request, h *handover) (*wire.Response, error) {
	resp, err := f.Server.Handle(ctx, req)
	if err != nil {
		return nil, err
	}
	wait := time.Duration(h.untilRelease(f.Now())) * time.Millisecond
	_ = clock.Sleep(ctx, wait) // nobody reads the response if the connection has ended
	return rewrite(req, resp, func(msg kmsg.Response) {
		if out := msg.(*kmsg.HeartbeatResponse); out.ErrorCode == 0 {
			out.ErrorCode = int16(errcode.RebalanceInProgress)
		}
	})
}

// leave sends a request on the client's behalf, with its permissions, and returns the client's error code.
func (f *filter) leave(ctx context.Context, from *wire.Request, h *handover, msg kmsg.Request, isMember bool) (wire.ErrCode, error) {
	req := *from
	req.Key, req.Version, req.Body = wire.Key(msg.Key()), msg.GetVersion(), msg.AppendTo(nil)
	resp, err := f.Server.Handle(ctx, &req)
	if err != nil {
		return wire.None, err
	}
	left, err := wire.DecodeResponse(&req, resp)
	var code wire.ErrCode
	switch out := left.(type) {
	case *kmsg.StreamsGroupHeartbeatResponse:
		code = wire.ErrCode(out.ErrorCode)
	case *kmsg.LeaveGroupResponse:
		code = wire.ErrCode(out.ErrorCode)
	case *kmsg.ShareGroupHeartbeatResponse:
		code = wire.ErrCode(out.ErrorCode)
	case *kmsg.ConsumerGroupHeartbeatResponse:
		code = wire.ErrCode(out.ErrorCode)
	}
	switch {
	case code == wire.ErrGroupAuthorizationFailed, code == wire.ErrNotCoordinator, code == wire.ErrCoordinatorNotAvailable:
		return code, err
	case isMember:
		return errcode.UnknownMemberID, err
	case h.mirror.Return.OpenedAt > 0: // the coordinator is at Kafka now
		return wire.ErrNotCoordinator, err
	}
	return wire.ErrCoordinatorLoadInProgress, err
}
