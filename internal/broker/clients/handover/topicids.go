package handover

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/errcode"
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

// mustForgetTopicIDs is true once for each such member.
func (f *filter) mustForgetTopicIDs(
	ctx context.Context, req *wire.Request, h *handover, in *kmsg.ConsumerGroupHeartbeatRequest,
) bool {
	getsOtherID := func(t meta.ReturnTopic) bool { return t.Recreates() || t.KafkaID != t.ID }
	isJavaMember := in.MemberEpoch > 0 && clients.Of(req).Client().IsJava()
	if !isJavaMember || !slices.ContainsFunc(h.mirror.Return.Topics, getsOtherID) {
		return false
	}
	r := h.regexMembers
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byGroup[in.Group] == nil {
		described, code := f.DescribeConsumer(ctx, in.Group)
		if code != errcode.None {
			return false
		}
		r.byGroup[in.Group] = map[string]bool{}
		for _, m := range described.Members {
			r.byGroup[in.Group][m.ID] = m.Regex != ""
		}
	}
	must := r.byGroup[in.Group][in.MemberID]
	delete(r.byGroup[in.Group], in.MemberID)
	return must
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
