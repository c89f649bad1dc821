package rewind

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
)

// considerCutovers adds the topics that go back to a return's cutover, or have gone back. They lack all output since then.
func (s *Service) considerCutovers(plan *setback.Plan, own *meta.MirrorRecord, scope Scope, found surveyed) {
	image := s.env.Node.Image()
	for _, c := range own.CutoverCopies {
		_, isPending := scope.Cutover.Pending[c.Plan.Name]
		for n := range int32(len(c.Ends)) {
			tp := types.TopicPartition{Topic: c.Plan.Name, Partition: n}
			rec, _ := image.Partition(c.Plan.KafkaID, n)
			if made := rec.LastPromotion(); isPending || made != nil && rec.Writable && made.CutoverAt == c.At {
				plan.ConsiderCutover(tp, max(c.At, found.tails[tp].Absent))
			}
		}
	}
}

// promotesMirrored reports whether a failover promotes any partition as the mirror has copied it.
func (s *Service) promotesMirrored(scope Scope) bool {
	return slices.ContainsFunc(s.env.UnpromotedOf(scope.Mirror, scope.Topics), func(tp types.TopicPartition) bool {
		_, isPending := scope.Cutover.Pending[tp.Topic]
		return !isPending
	})
}
