package kafkareturn

import (
	"context"
	"slices"
	"strings"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
)

// recommend proposes append or rebuild for a topic that needs the choice, with a reason.
func (p *planner) recommend(local *meta.Topic, surveys []writeback.Survey) (mode, why string) {
	has := func(f func(writeback.Survey) bool) bool { return slices.ContainsFunc(surveys, f) }
	switch {
	case len(p.view.topics[local.Record.Name].Partitions) > len(surveys):
		return meta.ModeAppend, "a rebuild would drop Kafka's extra partitions"
	case p.tombstonesExpire(local) && has(func(s writeback.Survey) bool { return s.Backlog.Gaps > 0 }):
		return meta.ModeRebuild, "keys deleted here could survive at Kafka"
	case has(func(s writeback.Survey) bool { return s.TailTransactional || s.Backlog.Transactional }):
		return meta.ModeRebuild, "transactions stay exactly-once"
	}
	return meta.ModeAppend, "nothing is deleted at Kafka"
}

// preview plans a return. If topics need a choice, it also plans the recommended one.
func (svc *Service) preview(ctx context.Context, rec *meta.MirrorRecord, r status.ReturnRequest) (status.ReturnPlan, error) {
	p, err := svc.plan(ctx, rec, r)
	if err != nil {
		return status.ReturnPlan{}, err
	}
	svc.previews.remember(rec.Name, p.shown.Plan, r)
	open := slices.DeleteFunc(slices.Clone(p.shown.Topics), func(t status.ReturnTopicPlan) bool { return t.Recommended == "" })
	if len(open) == 0 {
		return p.shown, nil
	}
	r.Append, r.Rebuild = slices.Clone(r.Append), slices.Clone(r.Rebuild)
	for _, t := range open {
		if t.Recommended == meta.ModeRebuild {
			r.Rebuild = append(r.Rebuild, t.Topic)
		} else {
			r.Append = append(r.Append, t.Topic)
		}
	}
	chosen, err := svc.plan(ctx, rec, r)
	if err != nil {
		return status.ReturnPlan{}, err
	}
	svc.previews.remember(rec.Name, chosen.shown.Plan, r)
	for i := range chosen.shown.Topics {
		t := &chosen.shown.Topics[i]
		if at, found := slices.BinarySearchFunc(open, t.Topic, func(o status.ReturnTopicPlan, name string) int { return strings.Compare(o.Topic, name) }); found {
			t.Recommended, t.Why = open[at].Recommended, open[at].Why
		}
	}
	p.shown.Recommendation = &chosen.shown
	return p.shown, nil
}
