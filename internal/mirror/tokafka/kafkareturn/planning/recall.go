package planning

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

var opRecall = peer.Operation[string, previewed]{
	Name: "return-recall", Timeout: peer.StatusTimeout, Field: peer.FieldReturn,
}

// previewsKept bounds the previews whose options a node remembers.
const previewsKept = 32

// previewed holds the options that led to a plan id. It has no credentials.
type previewed struct {
	Mirror          string
	Options         status.ReturnRequest
	HadSourceConfig bool
}

// previews lets a return start from its plan id alone. The id is still checked against a fresh plan.
type previews struct {
	mu   sync.Mutex
	list []previewed // oldest first; guarded by mu
}

func (ps *previews) remember(mirror, plan string, r status.ReturnRequest) {
	if plan == "" {
		return
	}
	next := previewed{Mirror: mirror, Options: r, HadSourceConfig: len(r.SourceConfig) > 0}
	next.Options.Plan, next.Options.AdminConfig, next.Options.SourceConfig = plan, nil, nil
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.list = slices.DeleteFunc(ps.list, func(p previewed) bool { return p.Mirror == mirror && p.Options.Plan == plan })
	ps.list = append(ps.list[max(len(ps.list)+1-previewsKept, 0):], next)
}

func (ps *previews) serve(_ context.Context, r peer.Header, plan string) (previewed, error) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for _, p := range ps.list {
		if p.Mirror == r.Mirror && p.Options.Plan == plan {
			return p, nil
		}
	}
	return previewed{}, peer.ErrNoResult
}

// recall adds the options with which any node previewed the request's plan. If none remembers
// them, the request stays as it is.
func (svc *Service) recall(ctx context.Context, mirror string, r status.ReturnRequest) (status.ReturnRequest, error) {
	if r.Plan == "" {
		return r, nil
	}
	found, _ := opRecall.Everywhere(ctx, svc.peers, mirror, r.Plan)
	if len(found) == 0 {
		return r, nil
	}
	p := found[0]
	if p.HadSourceConfig && len(r.SourceConfig) == 0 {
		return r, fmt.Errorf("%w: plan %s was previewed with --source-config, and credentials are not remembered; pass it again, or preview without it", mirrorconfig.ErrSpec, r.Plan)
	}
	if p.Options.Guest != r.Guest {
		return r, fmt.Errorf("%w: plan %s was previewed %s; do the same, or preview again", mirrorconfig.ErrSpec, r.Plan,
			wayOption(p.Options.Guest))
	}
	return withOptions(r, p.Options), nil
}

// withOptions fills in the options that r leaves out. A choice that r makes for a topic wins.
func withOptions(r, earlier status.ReturnRequest) status.ReturnRequest {
	or := func(given, remembered []string) []string {
		if len(given) > 0 {
			return given
		}
		return remembered
	}
	unnamed := func(topics []string) []string {
		return slices.DeleteFunc(slices.Clone(topics), func(t string) bool { return slices.Contains(r.Append, t) || slices.Contains(r.Rebuild, t) })
	}
	if !slices.Contains(r.Append, planrecord.AllTopics) {
		r.Append, r.Rebuild = slices.Concat(r.Append, unnamed(earlier.Append)), slices.Concat(r.Rebuild, unnamed(earlier.Rebuild))
	}
	r.Topics, r.AllowExpiry, r.To = or(r.Topics, earlier.Topics), or(r.AllowExpiry, earlier.AllowExpiry), or(r.To, earlier.To)
	r.Accept, r.Renumber = slices.Concat(r.Accept, earlier.Accept), slices.Concat(r.Renumber, earlier.Renumber)
	if !r.NoCarry {
		r.NoCarry = earlier.NoCarry && !slices.Contains(r.Carry, meta.CarryChanges)
		r.Carry = slices.Concat(r.Carry, earlier.Carry)
	}
	if !r.NoDeliver && len(r.Deliver) == 0 {
		r.NoDeliver, r.Deliver = earlier.NoDeliver, earlier.Deliver
	}
	r.SkipFence = r.SkipFence || earlier.SkipFence
	r.AnyOrder = r.AnyOrder || earlier.AnyOrder
	r.ReplicationFactor = cmp.Or(r.ReplicationFactor, earlier.ReplicationFactor)
	r.KeepBrokerSettings, r.MoveClients = r.KeepBrokerSettings || earlier.KeepBrokerSettings, r.MoveClients || earlier.MoveClients
	return r
}
