package preview

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// Planner previews failbacks. It has no state and changes nothing.
type Planner struct {
	env   *host.Env
	peers *peer.Router
}

// New returns a planner and registers its operation with peers.
func New(env *host.Env, peers *peer.Router) *Planner {
	planner := &Planner{env: env, peers: peers}
	peers.Handle(peer.OpPreview, planner.previewHere)
	return planner
}

// Preview plays a failback of a mirror's topics that exist here, and changes nothing.
func (planner *Planner) Preview(ctx context.Context, name string, r status.PreviewRequest) (status.Preview, error) {
	e, ok := planner.env.Node.Image().Mirror(name)
	if !ok {
		return status.Preview{}, fmt.Errorf("%w: %s", status.ErrUnknownMirror, name)
	}
	out := status.Preview{Mirror: name, SourceClusterID: e.Record.SourceClusterID, Partitions: []status.PartitionPlan{}}
	list, err := planner.peers.Everywhere(ctx, peer.OpPreview, peer.Request{Mirror: name, Topics: r.Topics, Rollback: r.Rollback}, peer.OperationTimeout)
	if err != nil {
		if host.SourceWayOut(e.Record, err) == "" {
			return out, fmt.Errorf("mirror %s: %w", name, err)
		}
		return out, planner.env.NeedsSource(name, "a preview or failback", err)
	}
	var plans []string
	for _, o := range list {
		p := o.Plan
		if p == nil {
			p = &status.PartitionPlan{Topic: o.Topic, Partition: o.Partition, Node: types.NoBroker, LogEnd: types.NoOffset, CutAt: types.NoOffset, MinTimestamp: -1, MaxTimestamp: -1}
			p.Refused = fmt.Sprintf("%s: %s", o.Reason, o.Detail)
		}
		plans = append(plans, fmt.Sprintf("%s %s %s", o.TopicPartition, p.PlanID, p.Refused))
		out.PlanNeeded = out.PlanNeeded || p.PlanNeeded
		out.Records, out.Markers, out.Bytes = out.Records+p.Records, out.Markers+p.Markers, out.Bytes+p.Bytes
		out.Partitions = append(out.Partitions, *p)
	}
	out.Plan = core.CombinedID(plans)
	if len(plans) == 1 {
		out.Plan = list[0].PlanID()
	}
	if err := AddPast(ctx, planner.peers, &out); err != nil {
		return out, err
	}
	err = planner.addUnplanned(ctx, &out, e.Record, r.Topics)
	if err == nil {
		out.KeptRights, err = keptRights(ctx, planner.env, e.Record, &out, r)
	}
	out.Findings = append(previewMessage(&out), rightsNotes(planner.env, e.Record, &out, r)...)
	out.Message = note.Messages(out.Findings)
	return out, planner.env.NeedsSource(name, "a preview or failback", err)
}

// addUnplanned adds what the mirror selects at the source, but no leader here has planned: new topics, and
// partitions without a leader.
func (planner *Planner) addUnplanned(ctx context.Context, p *status.Preview, rec *meta.MirrorRecord, only []string) error {
	f, err := mirrorconfig.NewFilter(rec)
	if err != nil {
		return err
	}
	client, done, err := planner.env.ClientOf(rec)
	if err != nil {
		return err
	}
	defer done()
	md, err := client.Metadata(ctx, nil)
	if err == nil && md.Tidemark {
		err = host.CheckPeerLevel(ctx, rec.Name, client)
	}
	if err != nil {
		return err
	}
	p.SourceClusterID = cmp.Or(p.SourceClusterID, md.ClusterID)
	planned := make(map[types.TopicPartition]bool, len(p.Partitions))
	for _, pp := range p.Partitions {
		planned[types.TopicPartition{Topic: pp.Topic, Partition: pp.Partition}] = true
	}
	image := planner.env.Node.Image()
	for i := range md.Topics {
		t := &md.Topics[i]
		if !fits(f, md, t) || !host.Selects(only, t.Name) {
			continue
		}
		here, exists := image.TopicByName(t.Name)
		if !exists {
			p.NewTopics = append(p.NewTopics, t.Name)
			continue
		}
		for e := range image.PartitionsOf(here.ID) {
			tp := types.TopicPartition{Topic: t.Name, Partition: e.ID.Number}
			isMirroring := e.Record != nil && host.IsRunningMirror(image, e.Record, rec.Name)
			if !planned[tp] && !isMirroring && control.IsLeaderless(image, e) {
				p.Leaderless = append(p.Leaderless, tp.String())
				p.LeaderlessTopics = append(p.LeaderlessTopics, t.Name)
			}
		}
	}
	slices.Sort(p.NewTopics)
	slices.Sort(p.Leaderless)
	return nil
}

// previewHere plays the start at every partition that this node leads.
func (planner *Planner) previewHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	s, err := FindCandidates(ctx, planner.env, p)
	if err != nil {
		return nil, err
	}
	defer s.Done()
	out := make([]peer.Outcome, len(s.List))
	return out, peer.InParallel(ctx, planner.env.Logger, s.List, out, func(i int, l host.LedPartition) {
		out[i] = planner.previewOne(ctx, s, l, p)
	})
}

func (planner *Planner) previewOne(ctx context.Context, s *Candidates, l host.LedPartition, p peer.Request) peer.Outcome {
	pol := PolicyOf(planner.env, l, s)
	plan, _, rec, _, err := s.Seen.DryRun(ctx, l, pol)
	if err != nil {
		return peer.RefusedOutcome(l.Name, err)
	}
	pp := &status.PartitionPlan{Topic: l.Name.Topic, Partition: l.Name.Partition, Node: planner.env.Node.NodeID(), PlanID: plan.ID, Relation: plan.Relation,
		LogEnd: plan.LogEnd, CutAt: plan.CutAt, Cuts: plan.Cuts, Gap: plan.Gap, MinTimestamp: types.NoTimestamp, MaxTimestamp: types.NoTimestamp}
	pp.IsRelated = timeline.Compare(plan.Ours, plan.Theirs).Relation != timeline.NoCommon
	if pp.Cuts == nil {
		pp.Cuts = []core.PlannedCut{}
	}
	if err := Survey(l.Partition.Log(), pp); err != nil {
		return peer.RefusedOutcome(l.Name, err)
	}
	req := core.StartRequest{Mirror: p.Mirror, StartID: "preview", Rollback: p.Rollback}
	if r := core.Judge(rec, req, pol, s.Seen.Source(l.Name), &plan); r.Reason != "" {
		pp.PlanNeeded, pp.PlanWhy = true, r.Error()
	}
	req.PlanID = plan.ID
	if r := core.Judge(rec, req, pol, s.Seen.Source(l.Name), &plan); r.Reason != "" {
		pp.Refused = r.Error()
	}
	return peer.Outcome{TopicPartition: l.Name, Plan: pp}
}

// previewMessage says in words what would happen.
func previewMessage(p *status.Preview) []note.Note {
	cut, refused := 0, 0
	groups := map[string]bool{}
	for _, pp := range p.Partitions {
		if len(pp.Cuts) > 0 {
			cut++
		}
		if pp.Refused != "" {
			refused++
		}
		for _, g := range pp.Groups {
			groups[g.Group] = true
		}
	}
	var notes []note.Note
	switch {
	case len(p.Partitions) == 0:
		notes = append(notes, note.Outcome.Of("mirrored").For("No partition here would become a mirror.")...)
	case cut == 0:
		notes = append(notes,
			note.Outcome.Of("mirrored").For(fmt.Sprintf("%s would be mirrored; "+
				"nothing would be truncated from the leaders' logs.", phrase.Count(len(p.Partitions), "partition")))...)
	default:
		notes = append(notes,
			note.Loss.Of("truncation").For(fmt.Sprintf("%s would be mirrored; %s in %d of them would be truncated and "+
				"saved in the vault.", phrase.Count(len(p.Partitions), "partition"), p.Amount(), cut))...)
	}
	if len(groups) > 0 {
		lowered := note.Warning.Of("offsets").Says("These groups have read past the truncation points, and move back").
			About(slices.Collect(maps.Keys(groups))...)
		notes = append(notes,
			lowered.For(fmt.Sprintf("%d groups have read past the truncation points: their offsets would be lowered.",
				len(groups)))...)
	}
	if refused > 0 {
		notes = append(notes,
			note.Detail.Of("rejected").For(fmt.Sprintf("%d partitions would be rejected; see the REJECTED column.", refused))...)
	}
	if len(p.Leaderless) > 0 {
		notes = append(notes, note.Warning.Of("no-leader").For("These partitions have no leader here, so the failback "+
			"would leave them out and fail: "+phrase.Names(p.Leaderless)+". A node that is cut off may still accept writes to them.")...)
	}
	if len(p.NewTopics) > 0 {
		notes = append(notes,
			note.Outcome.Of("new-topics").For(fmt.Sprintf("%d source topics do not exist here: "+
				"they would be created and copied in full.", len(p.NewTopics)))...)
	}
	return append(notes, note.Detail.Of("replicas").For("Replicas that are down truncate when they return.")...)
}
