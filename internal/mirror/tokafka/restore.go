package tokafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/planning"
	"tidemark/internal/mirror/tokafka/sourcerestore"
)

// A restore at the source is a return of topics that were taken from the history, while the
// mirror keeps running. See docs/internals/restore-to-source.md.

// Restorer restores topics, group offsets and ACLs at a mirror's source.
type Restorer struct {
	svc *Service
}

// ToSource returns the operations of restores at the source.
func (svc *Service) ToSource() *Restorer { return svc.restorer }

func newRestorer(svc *Service) *Restorer {
	r := &Restorer{svc: svc}
	opRestoreStatus.Handle(svc.peers, func(_ context.Context, h peer.Header, _ *peer.None) (status.ReturnStatus, error) {
		return r.statusHere(h.Mirror)
	})
	return r
}

// normalize validates a request and sorts its names.
func normalize(q status.SourceRestoreRequest) (status.SourceRestoreRequest, error) {
	set := func(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
	q.Topics, q.Replace, q.Groups, q.Renumber = set(q.Topics), set(q.Replace), set(q.Groups), set(q.Renumber)
	if len(q.Topics) == 0 {
		q.Topics = q.Replace
	}
	forms := slices.DeleteFunc([]bool{q.Prefix != "", len(q.Replace) > 0, len(q.Groups) > 0, q.ACLs, q.Finish}, func(chosen bool) bool { return !chosen })
	var problem string
	switch {
	case len(forms) != 1:
		problem = "a restore at the source needs exactly one of --prefix, --replace, --group, --acls and --finish"
	case len(q.Replace) > 0 && !slices.Equal(q.Topics, q.Replace):
		problem = "--topic and --replace must name the same topics"
	case q.ACLs && len(q.Topics) > 0:
		problem = "--topic does not apply to --acls"
	case q.Finish && q.At != "":
		problem = "--at does not apply to --finish"
	case q.Finish && q.Archive != "":
		problem = "--archive does not apply to --finish"
	case q.AcceptHoles && q.Prefix == "" && len(q.Replace) == 0:
		problem = "--accept-holes applies only with --prefix or --replace"
	case q.KeepNewACLs && !q.ACLs:
		problem = "--keep-new-acls applies only with --acls"
	case q.FenceACL && len(q.Replace) == 0:
		problem = "--fence-acl applies only with --replace"
	case q.SkipFence && (len(q.Replace) == 0 || q.FenceACL):
		problem = "--no-fence applies only with --replace, and without --fence-acl"
	case len(q.Renumber) > 0 && q.Prefix == "" && len(q.Replace) == 0:
		problem = "--renumber applies only with --prefix or --replace"
	case q.ReplicationFactor < 0:
		problem = "the replication factor cannot be negative"
	case (q.ReplicationFactor > 0 || q.KeepBrokerSettings) && (q.ACLs || q.Finish || len(q.Groups) > 0):
		problem = "--replication-factor and --keep-broker-settings apply only to topics"
	default:
		return q, nil
	}
	return q, fmt.Errorf("%w: %s", mirrorconfig.ErrSpec, problem)
}

// checkSameRestore rejects a request for something other than the restore in progress. A
// duration means another time whenever it is repeated, so any is accepted.
func checkSameRestore(rec *meta.MirrorRecord, q status.SourceRestoreRequest) error {
	ret := rec.SourceRestore
	at, absolute := status.ParseTime(q.At)
	switch {
	case ret.Phase == meta.ReturnAborting || ret.IsUndoing():
		return fmt.Errorf("mirror %s: the previous restore is still being aborted: %w; follow it with `tidemark mirror restore %s --to-source --abort`", rec.Name, status.ErrState, rec.Name)
	case planning.Fingerprint(q) != ret.ToSource.Request || absolute && at != ret.ToSource.At:
		return fmt.Errorf("mirror %s is restoring its source to %s with other options (plan %s): %w; repeat that command, or run `tidemark mirror restore %s --to-source --abort`",
			rec.Name, status.TimeText(ret.ToSource.At), ret.Plan, status.ErrState, rec.Name)
	}
	return nil
}

// Preview plans a restore, or shows the plan in progress. It changes nothing.
func (r *Restorer) Preview(ctx context.Context, name string, q status.SourceRestoreRequest) (status.SourceRestorePlan, error) {
	q, invalid := normalize(q)
	rec, err := r.svc.mirror(name)
	if err = cmp.Or(err, invalid); err != nil {
		return status.SourceRestorePlan{}, err
	}
	if ret := rec.SourceRestore; ret.Active() {
		return begunRestore(rec), checkSameRestore(rec, q)
	} else if ret != nil && ret.Phase == meta.ReturnDone && q.Plan == ret.Plan {
		return begunRestore(rec), nil
	}
	plan, isRepeat, err := r.svc.plans.PreviewRestore(ctx, rec, q)
	if err != nil {
		return status.SourceRestorePlan{}, err
	}
	if isRepeat {
		return begunRestore(rec), nil
	}
	if len(q.Replace) > 0 {
		plan.Message = append(plan.Message, r.warnOfUnreplayed(ctx, name)...)
	}
	r.svc.lastPreviews.note(name, status.LastPreview{At: r.svc.env.Node.Now(), Restore: true}, plan.Blockers)
	return plan, nil
}

func begunRestore(rec *meta.MirrorRecord) status.SourceRestorePlan {
	ret := rec.SourceRestore
	plan := planning.DescribeRestore(rec.Name, ret)
	plan.Resumes, plan.Message = true, []string{"This restore is already in the phase " + string(ret.Phase) +
		"; no new one would be started."}
	if sourcerestore.StartsOver(ret) {
		plan.Message = append(plan.Message, "Resuming starts the copy over: what other clients wrote is saved in the vault, and the topics are deleted and created again. Stop those clients first.")
	}
	return plan
}

// Start records a confirmed plan, or resumes the one in progress. The restore continues in the background.
func (r *Restorer) Start(ctx context.Context, name string, q status.SourceRestoreRequest) (status.ReturnStatus, error) {
	q, invalid := normalize(q)
	if _, err := r.svc.mirror(name); err != nil || invalid != nil {
		return status.ReturnStatus{}, cmp.Or(err, invalid)
	}
	return r.svc.start(ctx, restoring, name, confirmation{plan: q.Plan, adminConfig: q.AdminConfig, accept: q.Accept,
		isFinished: func(*meta.MirrorRecord) bool { return true },
		planAgain:  func(rec *meta.MirrorRecord) (*meta.Return, error) { return r.svc.plans.PlanRestore(ctx, rec, q) },
		resume: func(*meta.MirrorRecord) (amendment, error) {
			return func(now *meta.MirrorRecord) error { return checkSameRestore(now, q) }, nil
		},
	})
}

// Abort ends a restore in the background, and puts back what it has changed. Repeating it
// resumes that work after a halt.
func (r *Restorer) Abort(ctx context.Context, name string, q status.ReturnAbort) (status.ReturnStatus, error) {
	return r.svc.amend(ctx, restoring, name, q.AdminConfig, func(now *meta.MirrorRecord) error {
		sourcerestore.BeginAbort(name, now.SourceRestore, q.Force)
		return nil
	})
}

// Status reports a mirror's newest restore at the source. Any node can be asked.
func (r *Restorer) Status(ctx context.Context, name string) (status.ReturnStatus, error) {
	st, err := r.statusHere(name)
	if err != nil {
		return st, err
	}
	if st.Phase == meta.ReturnDone || st.Phase == meta.ReturnAborted {
		err = r.addSteps(ctx, &st)
	}
	return r.svc.withProgress(ctx, opRestoreStatus, st), err
}

func (r *Restorer) statusHere(name string) (status.ReturnStatus, error) {
	rec, err := r.svc.mirror(name)
	if err != nil {
		return status.ReturnStatus{}, err
	}
	ret := rec.SourceRestore
	if ret == nil {
		return status.ReturnStatus{}, fmt.Errorf("restore at the source of mirror %s: %w", name, status.ErrNone)
	}
	st := r.svc.drivers.StatusOf(name, ret, outcomeFirst(restoreAdvice(ret)))
	if ret.IsUndoing() && ret.Active() {
		st.Phase = meta.ReturnAborting
	}
	st.Unfinished = writeback.Waiting(writeback.Unfinished(ret))
	if len(ret.Earlier) > 0 {
		st.Incomplete = planrecord.NamesOf(ret.Earlier)
	}
	for i := range st.Partitions {
		st.Partitions[i].Mode = planning.RestoreMode(ret)
	}
	return st, nil
}
