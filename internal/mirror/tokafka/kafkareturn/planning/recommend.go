package planning

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/mirror/status"
)

// Preview plans a return. It also plans the recommended one if topics need a choice or are too slow with equal
// offsets, or if there are changes to carry.
func (svc *Service) Preview(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (status.ReturnPlan, error) {
	r, err := svc.recall(ctx, rec.Name, r)
	if err != nil {
		return status.ReturnPlan{}, err
	}
	p, err := svc.plan(ctx, rec, r)
	if err != nil {
		return status.ReturnPlan{}, err
	}
	svc.previews.remember(rec.Name, p.shown.Plan, r)
	open := undecided(p.shown)
	improves := len(open)+len(p.changes.recommended) > 0
	isChosen := r.Plan != "" && r.Plan == p.shown.Plan
	if isChosen || !improves && len(p.duration.renumber) == 0 {
		return p.shown, nil
	}
	r = withRecommended(r, open)
	r.Carry = slices.Concat(r.Carry, p.changes.recommended)
	chosen := p
	if improves {
		chosen, err = svc.plan(ctx, rec, r)
	}
	if err == nil && len(chosen.duration.renumber) > 0 {
		r.Renumber = slices.Concat(r.Renumber, chosen.duration.renumber)
		slow := chosen
		chosen, err = svc.planRenumbered(ctx, rec, r, slow)
		if err == nil && len(undecided(chosen.shown)) > 0 { // renumbering can call for further choices
			more := undecided(chosen.shown)
			r, open = withRecommended(r, more), append(open, more...)
			slices.SortFunc(open, func(a, b status.ReturnTopicPlan) int { return strings.Compare(a.Topic, b.Topic) })
			chosen, err = svc.planRenumbered(ctx, rec, r, slow)
		}
	}
	if err != nil {
		return status.ReturnPlan{}, err
	}
	svc.previews.remember(rec.Name, chosen.shown.Plan, r)
	caveats := skipCaveats(chosen.shown)
	for i := range chosen.shown.Topics {
		t := &chosen.shown.Topics[i]
		if at, found := slices.BinarySearchFunc(open, t.Topic, func(o status.ReturnTopicPlan, name string) int { return strings.Compare(o.Topic, name) }); found {
			t.Recommended, t.Why = open[at].Recommended, open[at].Why+caveats[t.Topic]
		}
	}
	p.shown.Recommendation = &chosen.shown
	return p.shown, nil
}

// undecided returns the topics that need a choice of mode.
func undecided(plan status.ReturnPlan) []status.ReturnTopicPlan {
	return slices.DeleteFunc(slices.Clone(plan.Topics), func(t status.ReturnTopicPlan) bool { return t.Recommended == "" })
}

func withRecommended(r status.ReturnRequest, topics []status.ReturnTopicPlan) status.ReturnRequest {
	r.Append, r.Rebuild = slices.Clone(r.Append), slices.Clone(r.Rebuild)
	for _, t := range topics {
		if t.Recommended == meta.ModeRebuild {
			r.Rebuild = append(r.Rebuild, t.Topic)
		} else {
			r.Append = append(r.Append, t.Topic)
		}
	}
	return r
}

// planRenumbered plans a request that renumbers what is too slow in another plan, and says why first.
func (svc *Service) planRenumbered(
	ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest, slow *planner,
) (*planner, error) {
	p, err := svc.plan(ctx, rec, r)
	if err != nil {
		return nil, err
	}
	why := fmt.Sprintf("%s This plan therefore RENUMBERS %s. To keep their offsets, give the plan's other flags without "+
		"--renumber, with --yes.",
		slow.duration.why(), phrase.Names(slow.duration.renumber))
	p.shown.Message = slices.Insert(p.shown.Message, 0, why)
	p.shown.Findings = append(p.shown.Findings, note.Warning.Of(returnapi.TooSlow).For(why)...)
	return p, nil
}

// isModeOpen reports whether a topic stays at Kafka although the operator has not asked for that.
func (p *planner) isModeOpen(t meta.ReturnTopic) bool {
	return !t.Recreates() && !planrecord.Covers(p.request.Append, t.Name)
}

// keepsRecords reports whether some of a topic's present records stay at Kafka.
func keepsRecords(t meta.ReturnTopic) bool {
	return slices.ContainsFunc(t.Partitions, func(p meta.ReturnPartition) bool { return p.End > 0 && !planrecord.Deletes(t.Mode, p) })
}
