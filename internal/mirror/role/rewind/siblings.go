package rewind

import (
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
)

// An application can read from one mirror of a source and write to another, so the partitions of all of them count.

// sibling is another mirror of the same source that has not been failed over.
type sibling struct {
	name string
	surveyed
}

func (s *Service) surveySiblings(ctx context.Context, own *meta.MirrorRecord, name string) (siblings []sibling) {
	for e := range s.env.Node.Image().Mirrors() {
		isSibling := e.ID != name && own.SourceClusterID != "" && e.Record.SourceClusterID == own.SourceClusterID
		if isSibling && e.Record.Want != meta.WantStopped && len(s.env.UnpromotedOf(e.ID, nil)) > 0 {
			siblings = append(siblings, sibling{e.ID, s.survey(ctx, e.ID, surveyRequest{Failover: true})})
		}
	}
	return siblings
}

// planSince finds the partitions of a survey that are stale for offsets which any mirror has read at a time.
func (found surveyed) planSince(readAt types.Millis) setback.Plan {
	return found.PlanFor(readAt, found.earlier...)
}

// decideSibling sets a sibling's groups back for the stale partitions that the scope promotes.
func (s *Service) decideSibling(ctx context.Context, scope Scope, own surveyed, other sibling) (setback.Decision, error) {
	plan := own.planSince(other.LastRead(other.earlier...))
	staysMirrored := func(p setback.Stale) bool { return !s.promotes(scope, p.TopicPartition) }
	plan.Old, plan.Recent = slices.DeleteFunc(plan.Old, staysMirrored), slices.DeleteFunc(plan.Recent, staysMirrored)
	promoted := map[string]bool{}
	for _, p := range plan.Stale() {
		promoted[p.Topic] = true
	}
	about := Scope{Mirror: other.name, Topics: slices.Sorted(maps.Keys(promoted))}
	evidence, err := s.gather(ctx, about, plan, other.surveyed, nil)
	return plan.Decide(evidence), err
}
