package tokafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/role/sourcefence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/asclient"
	"tidemark/internal/mirror/tokafka/asclient/copytasks"
	"tidemark/internal/mirror/tokafka/asclient/remirror"
	"tidemark/internal/mirror/tokafka/asguest"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/planning"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/sharedsteps"
	"tidemark/internal/mirror/tokafka/kafkareturn/tailsaver"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/mirror/tokafka/recovery"
)

// Service is a node's part in returns.
type Service struct {
	env        *host.Env
	peers      *peer.Router
	routes     localstate.Routes
	failback   sharedsteps.Failback
	history    localstate.History
	worker     *tasks.Worker
	plans      *planning.Service
	drivers    *running.Service
	guests     *asguest.Service
	restorer   *Restorer
	recovery   *recovery.Service
	remirrored *remirror.Service

	lastPreviews lastPreviews

	supervising sync.Once
	wake        chan struct{}
}

// New returns the service and registers its operations. It is idle until Notice finds work.
func New(
	env *host.Env, peers *peer.Router, failback sharedsteps.Failback, routes localstate.Routes, history localstate.History,
	continueCopies asguest.ContinueCopies,
) *Service {
	svc := &Service{
		env: env, peers: peers, routes: routes, failback: failback, history: history,
		worker: tasks.NewWorker(env, copytasks.NewCopier),
		wake:   make(chan struct{}, 1),
	}
	svc.remirrored = remirror.New(env, peers)
	svc.recovery = recovery.New(env, peers, svc.remirrored)
	svc.plans = planning.New(env, peers, routes, history)
	svc.drivers = running.New(env, peers)
	svc.guests = asguest.New(env, peers, continueCopies)
	svc.restorer = newRestorer(svc)
	svc.worker.Register(peers)
	tasks.ServeOpenWrites(env, peers)
	opTranslate.Handle(peers, svc.serveTranslate)
	opStranded.Handle(peers, svc.serveStranded)
	opStatus.Handle(peers, func(_ context.Context, h peer.Header, _ *peer.None) (status.ReturnStatus, error) {
		return svc.statusHere(h.Mirror)
	})
	return svc
}

// Recovery returns the service for the records that wait in the vault.
func (svc *Service) Recovery() *recovery.Service { return svc.recovery }

// Remirrored returns the service for the returned records that are mirrored again.
func (svc *Service) Remirrored() *remirror.Service { return svc.remirrored }

func (svc *Service) mirror(name string) (*meta.MirrorRecord, error) {
	e, ok := svc.env.Node.Image().Mirror(name)
	if !ok {
		return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	return e.Record, nil
}

// Preview plans a return, or shows the plan in progress. It changes nothing.
func (svc *Service) Preview(ctx context.Context, name string, r status.ReturnRequest) (status.ReturnPlan, error) {
	rec, err := svc.mirror(name)
	if err != nil {
		return status.ReturnPlan{}, err
	}
	if rec.Follower.Active() {
		return svc.previewFollower(ctx, rec, r)
	}
	if rec.Return.Active() {
		return svc.plans.PreviewResume(ctx, rec, r)
	}
	if svc.isFinished(rec, r) {
		return planning.PlanInProgress(rec), nil
	}
	plan, err := svc.plans.Preview(ctx, rec, r)
	if err == nil { // a choice of modes is no obstacle if the recommended ones would work
		svc.lastPreviews.note(name, status.LastPreview{At: svc.env.Node.Now()}, cmp.Or(plan.Recommendation, &plan).Blockers)
	}
	return plan, err
}

// Start records a confirmed plan, or resumes the one in progress. The return continues in the background.
func (svc *Service) Start(ctx context.Context, name string, r status.ReturnRequest) (status.ReturnStatus, error) {
	rec, err := svc.mirror(name)
	if err == nil && rec.Follower.Active() && !r.Follow {
		err = svc.takeOver(ctx, rec, r)
	}
	if err != nil {
		return status.ReturnStatus{}, err
	}
	return svc.start(ctx, returning, name, confirmation{plan: r.Plan, adminConfig: r.AdminConfig, accept: r.Accept,
		isFinished: func(rec *meta.MirrorRecord) bool { return svc.isFinished(rec, r) },
		planAgain:  func(rec *meta.MirrorRecord) (*meta.Return, error) { return svc.planWithUnreplayed(ctx, rec, r) },
		resume:     func(rec *meta.MirrorRecord) (amendment, error) { return svc.resume(ctx, rec, r) },
	})
}

// planWithUnreplayed plans a return that is about to begin.
func (svc *Service) planWithUnreplayed(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (*meta.Return, error) {
	ret, err := svc.plans.PlanReturn(ctx, rec, r)
	if err == nil && !ret.IsFollower { // that does it when it takes over
		ret.AfterSwitchover = (&adoption.Promotion{Mirror: rec}).Lossless()
		ret.Unreplayed = svc.recovery.Unreplayed(ctx, rec)
		err = svc.plans.SaveOldTail(ctx, rec, ret)
	}
	return ret, err
}

// isFinished reports whether a request repeats a return that has completed.
func (svc *Service) isFinished(rec *meta.MirrorRecord, r status.ReturnRequest) bool {
	image := svc.env.Node.Image()
	writable, partly, err := localstate.Returnable(image, rec)
	writable = slices.DeleteFunc(writable, func(t string) bool { // the return has left these out
		return sourceloss.WasKeptTopic(image, rec, t) && !planning.Names(r, t)
	})
	return err == nil && !r.Follow && rec.Return != nil && rec.Return.Phase == meta.ReturnDone && rec.Want == meta.WantRunning &&
		planning.CheckResume(rec, r) == nil &&
		!slices.ContainsFunc(writable, func(t string) bool { return host.Selects(r.Topics, t) }) &&
		!slices.ContainsFunc(partly, func(t string) bool { return rec.Return.Topic(t) != nil })
}

// resume applies the options that can change while a return is in progress.
func (svc *Service) resume(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (amendment, error) {
	if r.Follow && rec.WithFollower().Return.IsFollower { // only a request without it begins or ends the cutover
		return func(*meta.MirrorRecord) error { return nil }, nil
	}
	if rec.Follower.Active() {
		return nil, returning.stale(rec.Name, r.Plan)
	}
	if err := planning.CheckHalt(rec); err != nil {
		return nil, err
	}
	moves, err := svc.plans.ResumesWithClients(ctx, rec, r)
	return func(now *meta.MirrorRecord) error {
		ret := now.Return
		ret.CopyOnly, ret.TimeoutMs = r.CopyOnly, cmp.Or(r.TimeoutMs, ret.TimeoutMs)
		ret.MoveClients = ret.MoveClients || moves && ret.Phase.IsBeforeCutover()
		if r.CopyOnly && running.IsHandingOver(ret) {
			running.CancelHandover(ret)
		}
		ret.Topics = asclient.AllowExpiry(ret.Topics, r.AllowExpiry)
		planning.AddChoices(ret, r)
		return planning.CheckResume(now, r)
	}, err
}

// Abort reopens this cluster and restores Kafka's settings, in the background.
func (svc *Service) Abort(ctx context.Context, name string, r status.ReturnAbort) (status.ReturnStatus, error) {
	return svc.amend(ctx, returning, name, r.AdminConfig, func(now *meta.MirrorRecord) error {
		now = now.WithFollower()
		isRestored := now.Return.Restore != host.RestoreOf(svc.env.Node.Image()) // a backup does not know what followed it
		if now.Return.Phase == meta.ReturnSaving && !isRestored {
			findings.RecordNothingDeleted(now.Return)
		}
		if r.Force && now.Return.Guest && now.Return.HaltCode == meta.HaltInterference {
			now.Return.Notes = append(now.Return.Notes, "Kafka was in use when the return halted, so there may be two primaries. "+
				"Fence Kafka or change its settings only if the applications use this cluster.")
		}
		if err := writeback.RequestAbort(now.Return, r.Force); err != nil {
			return fmt.Errorf("mirror %s: %w: %w", name, err, status.ErrState)
		}
		return nil
	})
}

// Fence stops writes at Kafka to the topics that have been promoted here.
func (svc *Service) Fence(ctx context.Context, name string, r status.FenceRequest) ([]string, error) {
	rec, err := svc.mirror(name)
	if err != nil {
		return nil, err
	}
	var topics []string
	image := svc.env.Node.Image()
	for t := range image.TopicsByName() {
		if p, _ := image.Partition(t.ID, 0); p != nil && p.Writable && p.Mirror != nil && p.Mirror.Name == name {
			topics = append(topics, t.Record.Name)
		}
	}
	return sourcefence.Impose(ctx, svc.env, rec, topics, r)
}

// Unfence removes the fence from Kafka.
func (svc *Service) Unfence(ctx context.Context, name string, r status.UnfenceRequest) ([]string, error) {
	rec, err := svc.mirror(name)
	if err != nil {
		return nil, err
	}
	return sourcefence.Unfence(ctx, svc.env, rec, r)
}

// Undisturbed rejects an operation on topics, or on all if none is named, that are being returned.
func (svc *Service) Undisturbed(topics []string) error {
	for e := range svc.env.Node.Image().Mirrors() {
		ret := e.Record.Return
		if ret.Active() && (len(topics) == 0 || slices.ContainsFunc(topics, func(t string) bool { return ret.Topic(t) != nil })) {
			return host.NotReturning(e.Record)
		}
	}
	return nil
}

// SaveTail copies the records that only the old source has into the vault. It only reads from Kafka.
func (svc *Service) SaveTail(ctx context.Context, name string, r status.SaveTailRequest) (status.SavedTails, error) {
	rec, err := svc.mirror(name)
	if err != nil {
		return status.SavedTails{}, err
	}
	return svc.plans.SaveTail(ctx, rec, r)
}

// NewTailSaver returns the saver for a mirror that runs on this node.
func (svc *Service) NewTailSaver(link *host.Link) *tailsaver.Saver {
	return tailsaver.New(link, svc.plans.SaveSeen)
}
