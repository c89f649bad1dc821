package planning

import (
	"context"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Hook is the route hook; see package route.
type Hook interface {
	Enabled() bool
	CheckTarget(ctx context.Context, rec *meta.MirrorRecord, returning []string) error
}

// Service plans returns and restores, and remembers the options of recent previews.
type Service struct {
	env      *host.Env
	peers    *peer.Router
	hook     Hook
	history  localstate.History
	previews previews
}

// New returns the service and registers its operation.
func New(env *host.Env, peers *peer.Router, hook Hook, history localstate.History) *Service {
	svc := &Service{env: env, peers: peers, hook: hook, history: history}
	opRecall.Handle(peers, svc.previews.serve)
	return svc
}

func (svc *Service) plannerFor(rec *meta.MirrorRecord) *planner {
	return &planner{
		began: svc.env.Node.Now(), env: svc.env, peers: svc.peers, leaders: tasks.NewDispatcher(svc.env, svc.peers),
		image: svc.env.Node.Image(), hook: svc.hook,
		rec: rec, vaultNeed: map[types.BrokerID]int64{},
	}
}

// PlanReturn returns the plan to store, or its first blocker.
func (svc *Service) PlanReturn(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (*meta.Return, error) {
	r, err := svc.recall(ctx, rec.Name, r)
	if err != nil {
		return nil, err
	}
	p, err := svc.plan(ctx, rec, r)
	if err != nil {
		return nil, err
	}
	return p.unblocked()
}

// PlanRestore returns the plan to store, or its first blocker.
func (svc *Service) PlanRestore(
	ctx context.Context, rec *meta.MirrorRecord, q status.SourceRestoreRequest,
) (*meta.Return, error) {
	p, err := svc.restorePlan(ctx, rec, q)
	if err != nil {
		return nil, err
	}
	return p.unblocked()
}

// PreviewRestore plans a restore. isRepeat is set if the last one has created exactly the requested topics.
func (svc *Service) PreviewRestore(
	ctx context.Context, rec *meta.MirrorRecord, q status.SourceRestoreRequest,
) (plan status.SourceRestorePlan, isRepeat bool, err error) {
	p, err := svc.restorePlan(ctx, rec, q)
	if err != nil {
		return plan, false, err
	}
	return p.preview, p.isRepeat(), nil
}

func (p *planner) unblocked() (*meta.Return, error) {
	if p.early {
		return nil, errStillMirrored(p.rec.Name)
	}
	if blockers, _ := p.messages(); len(blockers) > 0 {
		return nil, fmt.Errorf("mirror %s: %s: %w", p.rec.Name, blockers[0], status.ErrRefusedParts)
	}
	return p.ret, nil
}
