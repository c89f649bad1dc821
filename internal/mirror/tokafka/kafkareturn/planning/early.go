package planning

import (
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/status"
)

// A move to another Kafka is a switchover followed by a return. An early preview plans that return
// while the topics are still mirrored, so that its blockers are known before production moves.

// selectMirrored returns the mirror's topics if the request asks for an early preview.
func (p *planner) selectMirrored() (topics []string) {
	if len(p.request.To) == 0 || p.rec.Want != meta.WantRunning {
		return nil
	}
	for _, tp := range p.env.UnpromotedOf(p.rec.Name, nil) {
		topics = append(topics, tp.Topic)
	}
	p.early = len(topics) > 0
	return slices.Compact(planrecord.Sorted(topics))
}

// checkEarly rejects an early preview whose target is the mirror's source.
func (p *planner) checkEarly(clusterID string) error {
	if p.early && clusterID == p.rec.SourceClusterID {
		return errors.New("--to names the mirror's own source, which is the primary")
	}
	return nil
}

func errStillMirrored(mirror string) error {
	return fmt.Errorf("the topics of mirror %s are still mirrored: %w; run `tidemark mirror switchover %s` first", mirror, status.ErrState, mirror)
}
