package planning

import (
	"cmp"
	"context"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/clientplan"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/guestplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// Service plans returns and restores, and remembers the options of recent previews.
type Service struct {
	env      *host.Env
	peers    *peer.Router
	hook     localstate.Routes
	history  localstate.History
	previews previews
	running  plannings
	starting unreviewed
}

// New returns the service and registers its operations.
func New(env *host.Env, peers *peer.Router, hook localstate.Routes, history localstate.History) *Service {
	svc := &Service{env: env, peers: peers, hook: hook, history: history}
	opRecall.Handle(peers, svc.previews.serve)
	opFailedCommits.Handle(peers, svc.serveFailedCommits)
	opUses.Handle(peers, svc.serveUses)
	return svc
}

// Preview plans a return. It also plans the recommended one if topics need a choice.
func (svc *Service) Preview(
	ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest,
) (status.ReturnPlan, error) {
	before := svc.env.Node.Image()
	series, err := svc.plan(ctx, rec, r, true)
	if err != nil {
		return status.ReturnPlan{}, err
	}
	first := series[0]
	svc.starting.keep(rec, r, keptPlan{first, before}, svc.env.Node.Now())
	for _, shown := range []returnplan.Result{first, series[len(series)-1]} {
		svc.previews.remember(rec.Name, shown.Preview.PlanInOrder, shown.InOrder)
		svc.previews.remember(rec.Name, shown.Preview.Plan, shown.Request)
	}
	if len(series) > 1 {
		first.Preview.Recommendation = clientplan.Recommend(series)
	}
	return first.Preview, nil
}

// PlanReturn returns the plan to store, or its first blocker.
func (svc *Service) PlanReturn(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (*meta.Return, error) {
	kept, isUsable := svc.starting.take(rec, r, svc.env.Node.Now())
	if isUsable && !IsOutdated(kept.before, svc.env.Node.Image()) {
		return kept.Return, nil
	}
	series, err := svc.plan(ctx, rec, r, false)
	if err != nil {
		return nil, err
	}
	plan := series[0]
	if note.Has(plan.Preview.Findings, returnapi.Early) {
		return nil, fmt.Errorf("the topics of mirror %s are still mirrored: %w; run `tidemark mirror switchover %s` first",
			rec.Name, status.ErrState, rec.Name)
	}
	return plan.Return, firstBlocker(rec.Name, plan.Preview.Blockers)
}

func firstBlocker(mirror string, blockers []string) error {
	if len(blockers) == 0 {
		return nil
	}
	return fmt.Errorf("mirror %s: %s: %w", mirror, blockers[0], status.ErrRefusedParts)
}

// plan returns the plan of a request. If it is to improve that, the better plans follow, which use the same facts.
func (svc *Service) plan(
	ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest, improve bool,
) (series []returnplan.Result, err error) {
	if err := checkGuestOptions(r); err != nil {
		return nil, err
	}
	r, err = svc.recall(ctx, rec.Name, r)
	if err != nil {
		return nil, err
	}
	g, err := svc.newGatherer(ctx, rec, r)
	if err != nil {
		return nil, err
	}
	defer g.close()
	series, err = g.planSeries(ctx, r, improve)
	if err != nil {
		return nil, fmt.Errorf("mirror %s: cannot plan the return: %w: %w",
			rec.Name, markRetriable(err), status.ErrState)
	}
	for _, result := range series {
		ret := result.Return
		ret.ID, ret.Restore = g.ret.ID, g.ret.Restore
		ret.Bootstrap, ret.ClientConfig, ret.MirrorConfig = g.ret.Bootstrap, g.ret.ClientConfig, g.ret.MirrorConfig
		g.stamp(result)
	}
	return series, nil
}

func (g *gatherer) planSeries(ctx context.Context, r status.ReturnRequest, improve bool) ([]returnplan.Result, error) {
	if err := inOrder(ctx, g.gather, g.readCompatibility); err != nil {
		return nil, err
	}
	plan := g.planner(ctx)
	requested, err := plan(r)
	isChosen := r.Plan != "" && r.Plan == requested.Preview.Plan
	if err != nil || isChosen || !improve || r.Guest {
		return []returnplan.Result{requested}, err
	}
	return clientplan.Improve(requested, plan)
}

// planner plans requests on the facts that have been gathered.
func (g *gatherer) planner(ctx context.Context) returnplan.Planner {
	inWay := clientplan.Plan
	if g.request.Guest {
		inWay = guestplan.Plan
	}
	return returnplan.WithDefaults(func(r status.ReturnRequest) (returnplan.Result, error) {
		return g.plan(ctx, func() returnplan.Result { return inWay(g.facts, r) })
	})
}

// PlanInProgress describes a mirror's stored return.
func PlanInProgress(rec *meta.MirrorRecord) status.ReturnPlan {
	ret := rec.Return
	plan := status.ReturnPlan{Mirror: rec.Name, ClusterID: ret.ClusterID, Plan: ret.Plan, Resumes: true, Settings: ret.Settings, GroupEffects: ret.GroupEffects, MoveClients: ret.MoveClients,
		Guest: ret.Guest, Message: []string{"This return is already in the phase " + string(ret.Phase) + "; no new one would be started."}}
	for _, t := range ret.Topics {
		plan.Topics = append(plan.Topics, status.ReturnTopicPlan{
			Topic: t.Name, Mode: t.Mode, Renumber: t.Renumber, Deliver: t.Deliver,
			Partitions: len(t.Partitions), Settings: planrecord.LeftToDefaults(t),
		})
	}
	return plan
}

// PreviewResume shows the plan in progress, with the clients as they are now.
func (svc *Service) PreviewResume(
	ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest,
) (status.ReturnPlan, error) {
	ret, shown := *rec.Return, PlanInProgress(rec)
	err := cmp.Or(CheckResume(rec, r), svc.env.CheckProperties(r.AdminConfig))
	ret.MoveClients = ret.MoveClients || svc.movesClients(rec, r)
	if err != nil || !ret.MoveClients || !ret.Phase.IsBeforeCutover() {
		return shown, err
	}
	if ret.IsFollower { // its first plan has not tried the hook
		ret.CopyOnly = r.CopyOnly
	}
	if len(r.AdminConfig) > 0 {
		ret.ClientConfig = r.AdminConfig
	}
	reader, err := svc.connect(rec, &ret)
	if err != nil {
		return shown, err
	}
	defer reader.close()
	g := &gatherer{reader: reader, hook: svc.hook}
	g.topics = planrecord.NamesOf(ret.Topics)
	var result returnplan.Result
	err = inOrder(ctx, g.findGroups, g.readClients, g.findStaying)
	if err == nil {
		result, err = g.plan(ctx, func() returnplan.Result { return returnplan.Resume(g.facts, r, &ret, shown) })
	}
	if err != nil {
		return shown, fmt.Errorf("mirror %s: cannot plan the move of the clients: %w: %w", rec.Name, err, status.ErrState)
	}
	return result.Preview, nil
}

// ResumesWithClients reports whether a request adds running clients to a return, and fails if it cannot.
func (svc *Service) ResumesWithClients(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (bool, error) {
	if !svc.movesClients(rec, r) || rec.Return.MoveClients {
		return false, nil
	}
	plan, err := svc.PreviewResume(ctx, rec, r)
	if err == nil {
		err = firstBlocker(rec.Name, plan.Blockers)
	}
	return err == nil, err
}

// PlanRestore returns the plan to store, or its first blocker.
func (svc *Service) PlanRestore(
	ctx context.Context, rec *meta.MirrorRecord, q status.SourceRestoreRequest,
) (*meta.Return, error) {
	p, err := svc.restorePlan(ctx, rec, q)
	if err != nil {
		return nil, err
	}
	findings.RecordLeftBehind(p.ret, p.preview.Findings)
	return p.ret, firstBlocker(rec.Name, p.preview.Blockers)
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
