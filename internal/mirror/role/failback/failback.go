package failback

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/role/preview"
	"tidemark/internal/mirror/role/sourcefence"
	"tidemark/internal/mirror/status"
)

// Failback starts a mirror on topics of its source that exist here and were
// written here: the old primary becomes a mirror of the new one. It is judged
// by a preview; a plan that is quoted must be that preview's, else nothing
// changes (R24). Topics that aren't here are made and copied as by a start.
func (svc *Service) Failback(ctx context.Context, name string, r status.FailbackRequest) (status.Preview, error) {
	p, err := svc.preview(ctx, name, r.PreviewRequest)
	if err != nil || r.DryRun {
		return p, err
	}
	if err := mayFailBack(&p, r); err != nil {
		return p, fmt.Errorf("mirror %s: %w", name, err)
	}
	if err := svc.handOverRights(ctx, &p, r.PreviewRequest); err != nil {
		return p, fmt.Errorf("mirror %s: cannot make this cluster's ACLs and users follow the source: %w", name, err)
	}
	plans := make(map[string]string, len(p.Partitions))
	for _, pp := range p.Partitions {
		if r.Plan != "" {
			plans[types.TopicPartition{Topic: pp.Topic, Partition: pp.Partition}.String()] = pp.PlanID
		}
	}
	message, err := svc.start(ctx, peer.Request{Mirror: name, Topics: r.Topics, Plans: plans, Rollback: r.Rollback}, topicsOf(&p),
		p.Partitions...)
	if err == nil {
		err = svc.shortenStay(ctx, &p)
	}
	if message != nil {
		kept := slices.DeleteFunc(p.Findings, func(n note.Note) bool { return n.Code != preview.FindingRights })
		p.Findings = append(note.Outcome.Of("mirroring").For(message...), kept...)
		p.Message = note.Messages(p.Findings)
	}
	if err == nil {
		if failure := sourcefence.RemoveAfterRollback(ctx, svc.env, name, topicsOf(&p)); failure != nil {
			svc.env.Logger.Warn("cannot remove the source's fence with the mirror's user", "mirror", name, "err", failure)
		}
	}
	if problem, command := mirrorconfig.FenceOnPrimary(svc.env.Node.Image(), name); problem != "" {
		action := "Remove the fence before the producers go back: " + problem + "."
		p.Message = append(p.Message, action)
		p.Findings = append(p.Findings, note.After.Of("unfence").Asks(action, command).For(action)...)
	}
	return p, err
}

// Reverse makes the topics that a switchover has fenced a mirror of the new primary. It needs
// no preview: without a plan, a partition that would be truncated is rejected and stays fenced (R24).
func (svc *Service) Reverse(ctx context.Context, name string, topics []string) error {
	_, err := svc.start(ctx, peer.Request{Mirror: name, Topics: topics}, topics)
	return err
}

// topicsOf lists the existing topics that a failback is to turn into mirrors.
func topicsOf(p *status.Preview) (topics []string) {
	for _, pp := range p.Partitions {
		topics = append(topics, pp.Topic)
	}
	return append(topics, p.LeaderlessTopics...)
}

// start runs the mirror, and has each leader make its partitions follow the source. It fails if a partition of the
// expected topics is left out.
func (svc *Service) start(
	ctx context.Context, p peer.Request, expected []string, plans ...status.PartitionPlan,
) (message []string, err error) {
	name := p.Mirror
	if p.StartID, err = svc.orderStart(ctx, name, plans...); err != nil {
		return nil, err
	}
	list, err := svc.peers.Everywhere(ctx, peer.OpStart, p, peer.OperationTimeout)
	message = startMessage(name, list)
	if err != nil {
		return message, fmt.Errorf("mirror %s: %w; partitions that have started continue, and the rest are still writable: preview and fail back again", name, err)
	}
	var refused []string
	for _, o := range list {
		if o.Reason != "" {
			refused = append(refused, o.Sentence())
		}
	}
	left := svc.unstarted(name, list, expected)
	for _, tp := range left {
		refused = append(refused, fmt.Sprintf("%s: %s: not started because no leader responded; run the command again once it has a leader", tp, status.NoLeader))
	}
	if len(refused) > 0 {
		return message, fmt.Errorf("mirror %s: %d of %d partitions were rejected and not truncated; any that became read-only will continue or become writable again automatically: %s: %w", name, len(refused), len(list)+len(left),
			strings.Join(refused[:min(len(refused), 5)], "; "), status.ErrRefusedParts)
	}
	return message, nil
}

// unstarted lists the partitions that no leader has responded for, in the expected topics and in those that the
// failback has begun. They stay writable.
func (svc *Service) unstarted(name string, spoken []peer.Outcome, expected []string) (left []types.TopicPartition) {
	topics, told := map[string]bool{}, map[types.TopicPartition]bool{}
	for _, topic := range expected {
		topics[topic] = true
	}
	for _, o := range spoken {
		topics[o.Topic], told[o.TopicPartition] = true, true
	}
	image := svc.env.Node.Image()
	for t := range image.TopicsByName() {
		if !topics[t.Record.Name] {
			continue
		}
		for p := range image.PartitionsOf(t.ID) {
			tp := types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number}
			if !told[tp] && (p.Record == nil || !host.IsRunningMirror(image, p.Record, name)) {
				left = append(left, tp)
			}
		}
	}
	return left
}

// mayFailBack judges a preview by the plan that was quoted.
func mayFailBack(p *status.Preview, r status.FailbackRequest) error {
	for _, pp := range p.Partitions {
		if pp.Refused != "" {
			return fmt.Errorf("%s-%d: %s: %w", pp.Topic, pp.Partition, pp.Refused, status.ErrRefusedParts)
		}
	}
	switch {
	case len(p.KeptRights) > 0 && !slices.Contains(r.Accept, status.KeptRights):
		return fmt.Errorf("other topics stay writable here, so the failback would keep rights that the source may have revoked: %s; "+
			"remove those that it has, and add --accept %s: %w", phrase.Names(p.KeptRights), status.KeptRights, status.ErrState)
	case p.PlanNeeded && r.Plan == "":
		return fmt.Errorf("%s: failback would truncate %d records; run `tidemark mirror failback %s --dry-run`, then pass its plan with --plan: %w", core.PlanRequired, p.Records, p.Mirror, status.ErrPlan)
	case r.Plan != "" && r.Plan != p.Plan:
		return fmt.Errorf("%s: plan %s is out of date; run `tidemark mirror failback %s --dry-run` again: %w", core.PlanStale, r.Plan, p.Mirror, status.ErrPlan)
	}
	return nil
}

// orderStart has the mirror run in a new start, unless it runs in one that took nothing yet.
func (svc *Service) orderStart(ctx context.Context, name string, plans ...status.PartitionPlan) (start string, err error) {
	err = svc.env.Update(ctx, name, func(rec *meta.MirrorRecord) error {
		if rec.Want == meta.WantPaused {
			return fmt.Errorf("mirror %s is paused: %w; resume it", name, status.ErrState)
		}
		if rec.StartID == "" {
			rec.Stay = control.FirstStay(svc.env.Node.Image())
		}
		if rec.Want != meta.WantRunning {
			rec.Want, rec.StartID = meta.WantRunning, svc.env.IDs.Fresh()
		}
		start, rec.Cut = rec.StartID, svc.unspent(rec.Cut)
		rec.FailedBack, rec.LoweredOffsets = true, offsetsToKeep(svc.env.Node.Image(), rec, plans)
		return nil
	})
	return start, err
}

func startMessage(mirror string, list []peer.Outcome) []string {
	begun := 0
	for _, o := range list {
		if o.Reason == "" {
			begun++
		}
	}
	return []string{fmt.Sprintf("%d of %d partitions are now mirroring; `tidemark mirror status %s` shows their progress.", begun, len(list), mirror)}
}

// A part is often asked before this node's image shows the start that it is of.
const (
	startPause = 20 * time.Millisecond
	startTries = 250 // five seconds
)

// awaitStart waits, for a while, until this node has heard of the start that a part is of: an
// adoption compares the mirror's record, and would be refused for nothing. It reports whether
// the node has: an image that shows another start from then on shows a later one.
func (svc *Service) awaitStart(ctx context.Context, p peer.Request) bool {
	for range startTries {
		e, ok := svc.env.Node.Image().Mirror(p.Mirror)
		switch heard := ok && e.Record.StartID == p.StartID; {
		case heard, p.StartID == "":
			return heard
		case !host.Sleep(ctx, startPause):
			return false
		}
	}
	return false
}

// settle decides about each of list that nothing was refused for yet, commits what was
// decided, and decides anew where that came too late: the record, or what the decision
// rests on, was written by another meanwhile (R8). changes are the last ones, by place, nil where
// there was nothing to change.
func (svc *Service) settle(ctx context.Context, list []host.LedPartition, out []peer.Outcome, decide func(host.LedPartition) (peer.Outcome, *host.Awaited)) (changes []*host.Awaited, err error) {
	changes = make([]*host.Awaited, len(list))
	due := make([]bool, len(list))
	for i := range out {
		due[i] = out[i].Reason == ""
	}
	for try := 1; ; try++ {
		err := peer.InParallel(ctx, svc.env.Logger, list, out, func(i int, l host.LedPartition) {
			if due[i] {
				changes[i] = nil
				out[i], changes[i] = decide(l)
			}
		})
		if err != nil {
			return changes, err
		}
		late, err := svc.writeDue(ctx, changes, due)
		if err != nil || len(late) == 0 {
			return changes, err
		}
		clear(due)
		for _, i := range late {
			due[i] = try < host.CommitTries
			if !due[i] {
				out[i].Reason, out[i].Detail = core.StaleRequest, fmt.Sprintf("its metadata changed concurrently in all %d attempts; run the command again to continue", host.CommitTries)
			}
		}
		if try == host.CommitTries {
			return changes, nil
		}
	}
}

// writeDue commits the changes that are due and gives the places of those that came too late.
func (svc *Service) writeDue(ctx context.Context, changes []*host.Awaited, due []bool) (late []int, err error) {
	var list []*host.Awaited
	var place []int
	for i, c := range changes {
		if c != nil && due[i] {
			list, place = append(list, c), append(place, i)
		}
	}
	lost, err := svc.env.WriteEachOf(ctx, list)
	for _, i := range lost {
		late = append(late, place[i])
	}
	return late, err
}

// requestOf is what a start asks of one partition.
func (svc *Service) requestOf(p peer.Request, l host.LedPartition) core.StartRequest {
	return core.StartRequest{
		Mirror: p.Mirror, StartID: p.StartID, PlanID: p.Plans[l.Name.String()], Rollback: p.Rollback,
	}
}

// beginOne is the first look, and the fence where clients write.
func (svc *Service) beginOne(ctx context.Context, s *preview.Candidates, l host.LedPartition, p peer.Request) (peer.Outcome, *host.Awaited) {
	pol := preview.PolicyOf(svc.env, l, s)
	plan, _, rec, rev, err := s.Seen.DryRun(ctx, l, pol)
	if err != nil {
		return peer.RefusedOutcome(l.Name, err), nil
	}
	if p.StartID != "" && core.HasStarted(rec, p.StartID) {
		return peer.Outcome{TopicPartition: l.Name}, nil // another run of this start was first
	}
	if r := core.Judge(rec, svc.requestOf(p, l), pol, s.Seen.Source(l.Name), &plan); r.Reason != "" {
		return peer.RefusedOutcome(l.Name, &r), nil
	}
	if !core.NeedsFence(rec) || svc.env.Rules.NoStartFence {
		return peer.Outcome{TopicPartition: l.Name}, nil
	}
	unended, ended := svc.standing(p, l, rec)
	if ended != nil {
		return peer.RefusedOutcome(l.Name, ended), nil
	}
	fence := host.NewAwaited(l.ID, rev, core.FenceForStart(rec, svc.requestOf(p, l)))
	fence.Beside = unended
	return peer.Outcome{TopicPartition: l.Name}, fence
}

// adoptOne is the second look, and the adoption or the way back (R18, R25).
func (svc *Service) adoptOne(ctx context.Context, s *preview.Candidates, l host.LedPartition, p peer.Request) (peer.Outcome, *host.Awaited) {
	pol := preview.PolicyOf(svc.env, l, s)
	plan, own, rec, rev, err := s.Seen.DryRun(ctx, l, pol)
	if rec == nil {
		_, rec, rev, _ = copier.Snapshot(ctx, l.Partition)
	}
	if rec != nil && core.HasStarted(rec, p.StartID) {
		return peer.Outcome{TopicPartition: l.Name}, nil
	}
	refusal := core.Refusal{}
	if err != nil {
		o := peer.RefusedOutcome(l.Name, err)
		refusal = core.Refusal{Reason: o.Reason, Detail: o.Detail}
	} else {
		refusal = core.Judge(rec, svc.requestOf(p, l), pol, s.Seen.Source(l.Name), &plan)
	}
	if e, ok := svc.env.Node.Image().Mirror(p.Mirror); ok && refusal.Reason == "" {
		if err := host.OtherCluster(e.Record.SourceClusterID, s.Seen.Source(l.Name).ClusterID); err != nil {
			refusal = core.Refusal{Reason: core.OtherCluster, Detail: err.Error()}
		}
	}
	unended, ended := svc.standing(p, l, rec)
	if refusal.Reason == "" && ended != nil {
		refusal = *ended
	}
	if refusal.Reason == "" {
		refusal = svc.mayAdopt(l, rec, &own)
	}
	if refusal.Reason == "" {
		next, a := core.AdoptStart(rec, svc.requestOf(p, l), pol, s.Seen.Source(l.Name), &own, svc.env.Node.Now())
		if a.Refused.Reason == "" {
			adoption := host.NewAwaited(l.ID, rev, next)
			adoption.Beside = unended
			adoption.Tell = func() { svc.tellStart(p.Mirror, l, a, &plan, next.LeaderEpoch) }
			return peer.Outcome{TopicPartition: l.Name}, adoption
		}
		refusal = a.Refused
	}
	o := peer.Outcome{TopicPartition: l.Name, Reason: refusal.Reason, Detail: refusal.Detail}
	if rec == nil {
		return o, nil
	}
	back, err := core.GoBack(rec, refusal)
	if err != nil {
		return o, nil // it needed no fence
	}
	return o, host.NewAwaited(l.ID, rev, back)
}

// mayAdopt asks core/mirror with what is open in the log by now.
func (svc *Service) mayAdopt(l host.LedPartition, rec *meta.PartitionRecord, own *core.Own) core.Refusal {
	at := l.Partition.Log()
	if svc.env.Rules.NoStartFence || at == nil {
		return core.Refusal{}
	}
	open := len(at.OpenTransactions())
	if at.View().LogEnd != own.LogEnd {
		open = max(open, 1) // a marker has come since the look
	}
	return core.MayAdopt(rec, open)
}

// standing refuses what a start can no longer begin: it was ordered to end, or the mirror was
// deleted or started anew since. What began to follow it now would be no part of what was
// ordered, a cut that was found for the partitions that were there above all (I-260). What
// this node has yet to hear of is compared in the transaction: the mirror's record is
// still the one looked at.
func (svc *Service) standing(p peer.Request, l host.LedPartition, rec *meta.PartitionRecord) (holds []meta.Compare, ended *core.Refusal) {
	if svc.env.Rules.MadeUnasked {
		return nil, nil
	}
	end := func(why string, args ...any) ([]meta.Compare, *core.Refusal) {
		return nil, &core.Refusal{Reason: core.StaleRequest, Detail: fmt.Sprintf(why, args...)}
	}
	image := svc.env.Node.Image()
	key := image.Keys().Mirror(p.Mirror)
	e, ok := image.Mirror(p.Mirror)
	switch {
	case !ok && p.Heard:
		return end("the mirror was deleted before this failback took effect")
	case !ok:
		return []meta.Compare{meta.Absent(key)}, nil
	case p.Heard && e.Record.StartID != p.StartID:
		return end("the mirror entered generation %s before this failback took effect", e.Record.StartID)
	case p.StartID != "" && e.Record.StartID == p.StartID && e.Record.Want == meta.WantStopped:
		return end("the mirror was failed over before this failback took effect")
	case switchoverRunning(image, e.Record) && !svc.env.Rules.SwitchesNothing:
		return end("a switchover of the mirror is in progress; run the command again when it has finished")
	case rec != nil && rec.Mirror != nil && rec.Writable && host.InCut(e.Record, l.ID, rec.Mirror.StartID):
		return end("it failed over at consistent point %s after this request was sent: run the command again", e.Record.Cut.ID)
	}
	return []meta.Compare{meta.ModRevisionIs(key, e.ModRevision)}, nil
}

// goBackAll opens what was fenced for a start that can't go on.
func (svc *Service) goBackAll(ctx context.Context, list []host.LedPartition, out []peer.Outcome, fences []*host.Awaited, why core.Refusal) {
	var back []*host.Awaited
	for i, l := range list {
		if out[i].Reason != "" {
			continue
		}
		out[i].Reason, out[i].Detail = why.Reason, why.Detail
		if fences[i] == nil {
			continue
		}
		if change := svc.goBackOf(ctx, l, why); change != nil {
			back = append(back, change)
		}
	}
	if _, err := svc.env.WriteAll(ctx, back); err != nil {
		svc.env.Logger.Error("partitions are still read-only after a failed failback; the next poll makes them writable", "err", err)
	}
}

// goBackOf is the change that opens one partition; nil if there is nothing to open, or it can't be read.
func (svc *Service) goBackOf(ctx context.Context, l host.LedPartition, why core.Refusal) *host.Awaited {
	_, rec, rev, err := copier.Snapshot(ctx, l.Partition)
	if err != nil {
		return nil
	}
	next, err := core.GoBack(rec, why)
	if err != nil {
		return nil
	}
	return host.NewAwaited(l.ID, rev, next)
}

func (svc *Service) tellStart(mirror string, l host.LedPartition, a core.Adoption, plan *core.Plan, epoch types.LeaderEpoch) {
	svc.env.Emit(status.Event{
		At: svc.env.Node.Now(), Mirror: mirror, Kind: string(core.Adopted), Topic: l.Name.Topic, Partition: l.Name.Partition, From: plan.CutAt, To: plan.LogEnd,
		Message: fmt.Sprintf("%s: mirroring starts in leader epoch %d: timelines compared with the source's: %s; plan %s truncates at offset %d of %d", l.Name, epoch, a.Relation, plan.ID, plan.CutAt, plan.LogEnd),
	})
}

// unspent is a cut without the partitions that it has promoted; nil if no other is left.
// They may be begun anew in the same start of the mirror. What is copied then lies above
// the cut, and the next consistent failover would have taken it away, as what is left of the earlier one.
//
// Invariant I-312: a partition that begins to follow a start is in no cut of that start.
func (svc *Service) unspent(cut *meta.ConsistentCut) *meta.ConsistentCut {
	image := svc.env.Node.Image()
	pending := map[string]map[int32]bool{}
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record == nil || p.Record.Writable {
				continue
			}
			if key := t.ID.String(); pending[key] == nil {
				pending[key] = map[int32]bool{p.ID.Number: true}
			} else {
				pending[key][p.ID.Number] = true
			}
		}
	}
	return host.CutWithout(cut, func(topic string, n int32) bool { return !pending[topic][n] })
}

// switchoverRunning reports whether a switchover of the mirror may still promote it. A
// failback adds no partition meanwhile. Its transaction compares the mirror's record, so
// whatever it added earlier is visible to the switchover's scope check.
func switchoverRunning(image *meta.Image, rec *meta.MirrorRecord) bool {
	s := rec.Switch
	return s != nil && s.State == meta.SwitchWorking && rec.Want == meta.WantRunning &&
		s.StartID == rec.StartID && s.Attempt.Restore == host.RestoreOf(image)
}
