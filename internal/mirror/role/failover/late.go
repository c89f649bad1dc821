package failover

import (
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// rejectLate rejects a consistent failover of topics that a plain one has taken: clients may have
// written to them since, so it could repair nothing. Repeating a consistent failover is allowed.
func (svc *Service) rejectLate(name string, topics []string) error {
	image := svc.env.Node.Image()
	e, ok := image.Mirror(name)
	if !ok {
		return nil
	}
	var plain []string
	for _, topic := range topics {
		if t, ok := image.TopicByName(topic); ok && isPromotedPlainly(image, e.Record, t) {
			plain = append(plain, topic)
		}
	}
	what := "it"
	if len(plain) > 0 {
		what = phrase.Names(plain)
	} else if e.Record.Want != meta.WantStopped || svc.env.PresentCut(name) != nil || len(topics) > 0 && len(svc.env.UnpromotedOf(name, topics)) == 0 {
		return nil
	}
	return fmt.Errorf("mirror %s: %s has already been failed over without a consistent point, "+
		"which cannot be added afterwards; nothing was changed: "+
		"check the offsets of groups that commit in transactions against their output, "+
		"and finish its remaining partitions with --no-consistent: %w", name, what, status.ErrState)
}

func isPromotedPlainly(image *meta.Image, mirror *meta.MirrorRecord, t *meta.Topic) bool {
	for p := range image.PartitionsOf(t.ID) {
		rec := p.Record
		if rec == nil || !rec.Writable || rec.Mirror == nil || len(rec.Promotions) == 0 {
			continue
		}
		// Releases before 0.3.0 recorded only the newest consistent point.
		if !rec.Promotions[len(rec.Promotions)-1].Consistent && !host.InCut(mirror, p.ID, rec.Mirror.StartID) {
			return true
		}
	}
	return false
}
