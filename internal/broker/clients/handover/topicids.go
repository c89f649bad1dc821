package handover

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/wire"
)

// A Java consumer that has subscribed to a regular expression requests metadata by the topic ids of its last
// assignment, even after it has lost its membership. If Kafka does not know one of them, Java 4.4 fails on the response
// and never requests metadata again. Such a member therefore gets an empty assignment before it is released.

// regexMembers has, for each group that is being released, the members that have yet to get that assignment.
type regexMembers struct {
	mu      sync.Mutex
	byGroup map[string]map[string]bool
}

func newRegexMembers() *regexMembers { return &regexMembers{byGroup: map[string]map[string]bool{}} }

func (r *regexMembers) knows(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byGroup[name] != nil
}

// add does nothing if a concurrent heartbeat has added the group.
func (r *regexMembers) add(name string, described group.ConsumerDescription) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byGroup[name] != nil {
		return
	}
	r.byGroup[name] = map[string]bool{}
	for _, m := range described.Members {
		r.byGroup[name][m.ID] = m.Regex != ""
	}
}

// take removes a member, and reports whether it was waiting.
func (r *regexMembers) take(name, memberID string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	wasWaiting := r.byGroup[name][memberID]
	delete(r.byGroup[name], memberID)
	return wasWaiting
}

// mustForgetTopicIDs is true once for each such member.
func (f *filter) mustForgetTopicIDs(
	ctx context.Context, req *wire.Request, h *handover, in *kmsg.ConsumerGroupHeartbeatRequest,
) bool {
	getsOtherID := func(t meta.ReturnTopic) bool { return t.Recreates() || t.KafkaID != t.ID }
	isJavaMember := in.MemberEpoch > 0 && clients.Of(req).Client().IsJava()
	if !isJavaMember || !slices.ContainsFunc(h.mirror.Return.Topics, getsOtherID) {
		return false
	}
	if !h.regexMembers.knows(in.Group) {
		described, code := f.DescribeConsumer(ctx, in.Group) // this can wait, so it must not hold up other groups
		if code != errcode.None {
			return false
		}
		h.regexMembers.add(in.Group, described)
	}
	return h.regexMembers.take(in.Group, in.MemberID)
}

// assignNothing serves a heartbeat with an empty assignment, and asks for the next one at once.
func (f *filter) assignNothing(ctx context.Context, req *wire.Request) (*wire.Response, error) {
	resp, err := f.Server.Handle(ctx, req)
	if err != nil {
		return nil, err
	}
	return rewrite(req, resp, func(msg kmsg.Response) {
		if out := msg.(*kmsg.ConsumerGroupHeartbeatResponse); out.ErrorCode == 0 {
			out.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{}
			out.HeartbeatIntervalMillis = 1
		}
	})
}
